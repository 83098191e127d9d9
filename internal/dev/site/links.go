package main

import (
	"path"
	"regexp"
	"strings"
)

// sourceURL is where the site's links to code and to example files lead.
const sourceURL = "https://github.com/millrace-io/millrace/blob/main/"

// link matches the target of a link. It also matches code, without a target, so that nothing in code is taken for a link.
var link = regexp.MustCompile("(?ms)^```.*?^```$|`[^`\n]*`|\\]\\(([^)\\s]+)\\)")

// sitePath returns a page's path in the site, where the page of a folder is its index.
func sitePath(page string) string {
	if path.Base(page) == "README.md" {
		return path.Join(path.Dir(page), "index.md")
	}
	return page
}

// convertLinks returns a page with links that work in the site, and the pictures that it shows.
func convertLinks(page, text string, pages map[string]bool) (converted string, pictures []string) {
	converted = link.ReplaceAllStringFunc(text, func(match string) string {
		if match[0] == '`' || strings.Contains(match, "://") || strings.HasPrefix(match, "](#") {
			return match
		}
		relative, anchor, hasAnchor := strings.Cut(match[len("]("):len(match)-1], "#")
		if hasAnchor {
			anchor = "#" + anchor
		}
		switch file := path.Join(path.Dir(page), relative); {
		case pages[file]:
			return "](" + sitePath(relative) + anchor + ")"
		case path.Ext(file) == ".png" || path.Ext(file) == ".svg":
			pictures = append(pictures, file)
			return match
		default:
			return "](" + sourceURL + file + anchor + ")"
		}
	})
	return converted, pictures
}
