package main

import (
	"html"
	"io/fs"
	"net/url"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/millrace-io/millrace/internal/dev/testrun"
)

var repository = os.DirFS("../../..")

func TestTheNavigationHasEveryPage(t *testing.T) {
	navigation, err := readNavigation(repository)
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range filesOf(t, repository, "docs", ".md") {
		if !navigation.pages[page] {
			t.Errorf("%s is not in the navigation: link to it, without an anchor, in %s or in the README.md of its folder", page, manualIndex)
		}
	}
}

func TestLinksLeadToPagesPicturesOrTheSource(t *testing.T) {
	const page = "[a](../README.md#a) [b](b.md) [c](#c) ![d](d.png) [e](../../cmd) `f[0](f)` [`g`](https://example.com/g)\n```\n[h](h)\n```\n"
	want := strings.NewReplacer("../README.md", "../index.md", "../../cmd", sourceURL+"cmd").Replace(page)
	got, pictures := convertLinks("manual/use/a.md", page, map[string]bool{"manual/README.md": true, "manual/use/b.md": true})
	if got != want || len(pictures) != 1 || pictures[0] != "manual/use/d.png" {
		t.Errorf("got %q with the pictures %q, want %q", got, pictures, want)
	}
}

func TestEachSettingBecomesASection(t *testing.T) {
	const other = "| case | effect |\n|---|---|\n| `a` | b |\n"
	got := rowsToSections("| key | default | meaning |\n|---|---|---|\n| `a.b` | `x\\|y` | First. |\n| `a.b`, `c` | | Second. |\n\n" + other)
	want := "\n#### `a.b` {#a.b}\n\nFirst.\n\n*default:* `x|y`\n\n\n#### `a.b`, `c` {#a.b-2}\n\nSecond.\n\n\n\n\n" + other
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestADirectoryWithOtherFilesIsRefused(t *testing.T) {
	directory := t.TempDir()
	if err := os.WriteFile(filepath.Join(directory, "thesis.txt"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := build(repository, directory); err == nil || !strings.Contains(err.Error(), "name an empty directory") {
		t.Errorf("got %v", err)
	}
}

var (
	reference = regexp.MustCompile(`<(\w+)\s(?:[^>]*\s)?(?:href|src)="([^"]*)"`)
	elementID = regexp.MustCompile(`\sid="([^"]*)"`)
	remoteCSS = regexp.MustCompile(`(url\(|@import )["']?(https?:)?//`)
)

func TestTheSiteIsCompleteAndLoadsNothingFromOtherHosts(t *testing.T) {
	_, err := exec.LookPath("mdbook")
	testrun.Needs(t, "mdBook", err == nil)
	directory := t.TempDir()
	if err := build(repository, directory); err != nil {
		t.Fatal(err)
	}
	site := os.DirFS(directory)
	targets := map[string]bool{}
	for _, file := range filesOf(t, site, ".", "") {
		targets[file] = true
	}
	pages := filesOf(t, site, ".", ".html")
	for _, page := range pages {
		for _, match := range elementID.FindAllStringSubmatch(read(t, site, page), -1) {
			targets[page+"#"+match[1]] = true
		}
	}
	for _, page := range pages {
		for _, match := range reference.FindAllStringSubmatch(read(t, site, page), -1) {
			element, target := match[1], html.UnescapeString(match[2])
			address, err := url.Parse(target)
			switch {
			case err != nil:
				t.Errorf("%s: %v", page, err)
			case address.Host != "" && element != "a":
				t.Errorf("%s loads %s", page, target)
			case address.Host == "" && element != "base" && !targets[resolve(page, address)]:
				t.Errorf("%s: the link to %s is broken", page, target)
			}
		}
	}
	for _, sheet := range filesOf(t, site, ".", ".css") {
		if remoteCSS.MatchString(read(t, site, sheet)) {
			t.Errorf("%s loads from another host", sheet)
		}
	}
	for _, anchor := range []string{
		"configuration.html#min.insync.replicas", "connector-settings.html#table.include.list", "service-settings.html#listeners",
		"findings.html#diskfull", "commands/topic.html#millrace-topic-create",
	} {
		if !targets["docs/reference/"+anchor] {
			t.Errorf("the site lacks the anchor %s", anchor)
		}
	}
}

// resolve returns the file and the anchor to which a page's relative link leads.
func resolve(page string, address *url.URL) string {
	if address.Path != "" {
		page = path.Join(path.Dir(page), address.Path)
	}
	if address.Fragment != "" {
		page += "#" + address.Fragment
	}
	return page
}

func filesOf(t *testing.T, tree fs.FS, root, suffix string) (files []string) {
	t.Helper()
	err := fs.WalkDir(tree, root, func(file string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && strings.HasSuffix(file, suffix) {
			files = append(files, file)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func read(t *testing.T, tree fs.FS, file string) string {
	t.Helper()
	text, err := fs.ReadFile(tree, file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
