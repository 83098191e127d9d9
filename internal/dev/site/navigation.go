package main

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"strings"
)

const manualIndex = "docs/README.md"

// navigationParts are the sections of the manual's index that list its pages.
var navigationParts = []string{"Learn", "Build", "Operate", "Look up"}

var title = regexp.MustCompile(`(?m)^# (.*)$`)

// navigation is the site's sidebar. It follows the manual's index, so that the order of the pages is written once.
type navigation struct {
	repository fs.FS
	pages      map[string]bool // by their paths in the repository
	indexed    map[string]bool // the pages that have a place of their own in the manual's index
	summary    strings.Builder // mdBook's SUMMARY.md
}

// readNavigation makes a part of each section of the index, and a group of each row of its tables. A README.md that the index names
// is followed by those pages of its folder that it links to, and that the index does not name.
func readNavigation(repository fs.FS) (*navigation, error) {
	index, err := fs.ReadFile(repository, manualIndex)
	if err != nil {
		return nil, err
	}
	n := &navigation{repository: repository, pages: map[string]bool{"README.md": true, manualIndex: true}, indexed: map[string]bool{}}
	sections := map[string]string{}
	for _, part := range navigationParts {
		_, section, _ := strings.Cut(string(index), "\n## "+part+"\n")
		sections[part], _, _ = strings.Cut(section, "\n## ")
		for _, page := range linkedPages(manualIndex, sections[part]) {
			n.indexed[page] = true
		}
	}
	fmt.Fprintf(&n.summary, "[Millrace](%s)\n[Contents and common questions](%s)\n", sitePath("README.md"), sitePath(manualIndex))
	for _, part := range navigationParts {
		fmt.Fprintf(&n.summary, "\n# %s\n\n", part)
		for line := range strings.Lines(sections[part]) {
			if err := n.addLine(line); err != nil {
				return nil, err
			}
		}
	}
	return n, nil
}

func (n *navigation) addLine(line string) error {
	var pages []string
	for _, page := range linkedPages(manualIndex, line) {
		if !n.pages[page] {
			pages = append(pages, page)
		}
	}
	indent := ""
	if strings.HasPrefix(line, "|") && len(pages) > 1 {
		group := strings.TrimLeft(cells(line)[0], "0123456789. ")
		fmt.Fprintf(&n.summary, "- [%s%s]()\n", strings.ToUpper(group[:1]), group[1:])
		indent = "  "
	}
	for _, page := range pages {
		if err := n.addPage(page, indent); err != nil {
			return err
		}
	}
	return nil
}

func (n *navigation) addPage(page, indent string) error {
	if n.pages[page] {
		return nil
	}
	text, err := fs.ReadFile(n.repository, page)
	if err != nil {
		return err
	}
	heading := title.FindSubmatch(text)
	if heading == nil {
		return fmt.Errorf("%s has no title", page)
	}
	n.pages[page] = true
	fmt.Fprintf(&n.summary, "%s- [%s](%s)\n", indent, heading[1], sitePath(page))
	if path.Base(page) != "README.md" {
		return nil
	}
	for _, child := range linkedPages(page, string(text)) {
		if path.Dir(child) == path.Dir(page) && !n.indexed[child] {
			if err := n.addPage(child, indent+"  "); err != nil {
				return err
			}
		}
	}
	return nil
}

// linkedPages returns the pages of the manual to which a text links as a whole, and not to one of their headings.
func linkedPages(from, text string) (pages []string) {
	for _, match := range link.FindAllStringSubmatch(text, -1) {
		page := path.Join(path.Dir(from), match[1])
		if path.Ext(page) == ".md" && (strings.HasPrefix(page, "docs/") || page == "CHANGELOG.md") {
			pages = append(pages, page)
		}
	}
	return pages
}
