// Command site builds the manual as a static site with search. Run it in the repository's root, with mdBook on the PATH:
//
//	go run ./internal/dev/site [DIRECTORY]
//
// The default directory is dist/site. mdBook parses Markdown as GitHub does, so the pages need no syntax that only the site understands.
// This command prepares mdBook's input: the navigation from the manual's index, and the pages with links that work in the site.
package main

import (
	"cmp"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
)

var (
	//go:embed book.toml
	bookSettings []byte

	//go:embed site.css
	styleSheet []byte
)

func main() {
	flag.Parse()
	if err := build(os.DirFS("."), cmp.Or(flag.Arg(0), "dist/site")); err != nil {
		fmt.Fprintln(os.Stderr, "site:", err)
		os.Exit(1)
	}
}

// build writes the site of a repository into a directory. mdBook empties that directory, so it must be new, empty or an earlier site.
func build(repository fs.FS, directory string) error {
	directory, err := filepath.Abs(directory)
	if err != nil {
		return err
	}
	if entries, _ := os.ReadDir(directory); len(entries) > 0 {
		if _, err := os.Stat(filepath.Join(directory, "toc.html")); err != nil {
			return fmt.Errorf("%s has files that are not those of a site; name an empty directory", directory)
		}
	}
	files, err := bookFiles(repository)
	if err != nil {
		return err
	}
	book, err := os.MkdirTemp("", "book")
	if err != nil {
		return err
	}
	defer os.RemoveAll(book)
	for name, content := range files {
		name = filepath.Join(book, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(name, content, 0o644); err != nil {
			return err
		}
	}
	output, err := exec.Command("mdbook", "build", "--dest-dir", directory, book).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return errors.New("mdbook is not on the PATH; `cargo install mdbook` installs it, and conda-forge has it too")
	} else if err != nil {
		return fmt.Errorf("mdbook: %w\n%s", err, output)
	}
	return nil
}

// bookFiles returns mdBook's input, by the path of each file.
func bookFiles(repository fs.FS) (map[string][]byte, error) {
	navigation, err := readNavigation(repository)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{"book.toml": bookSettings, "site.css": styleSheet, "src/SUMMARY.md": []byte(navigation.summary.String())}
	for page := range navigation.pages {
		text, err := fs.ReadFile(repository, page)
		if err != nil {
			return nil, err
		}
		converted, pictures := convertLinks(page, string(text), navigation.pages)
		if settingsPages[page] {
			converted = rowsToSections(converted)
		}
		files["src/"+sitePath(page)] = []byte(converted)
		for _, picture := range pictures {
			if files["src/"+picture], err = fs.ReadFile(repository, picture); err != nil {
				return nil, err
			}
		}
	}
	return files, nil
}
