package lint

import (
	"fmt"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	hiddenText = regexp.MustCompile("(?ms)^```.*?^```$|<!--.*?-->")
	codeSpan   = regexp.MustCompile("`[^`]*`")
	linkTarget = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	heading    = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInSlug  = regexp.MustCompile(`[^\pL\pN _-]`)

	// docsPath matches a path in docs/, from the root or from a package, but not the end of a URL.
	docsPath = regexp.MustCompile(`(?:^|[^\w/.-]|\.\./)(docs/[\w/.#-]*\w)`)

	// privateWord matches the words that only the source code uses. Released names that have one stand in code spans.
	privateWord = regexp.MustCompile(`(?i)\b(guest|room|floor|gate|seat|seam)s?\b`)

	// earlierRelease matches what a task page must leave to the changelog: a new user has no earlier release.
	earlierRelease = regexp.MustCompile(`(?i)\b(earlier|older|previous|former)\s+releases?\b`)

	sourceSuffixes = strings.Fields(".go .js .html .yaml .yml .json .tsv .txt .hcl .pp .rb .j2 .ini .properties .service .sh .conf")
)

const (
	// maxPictureBytes keeps the README quick to load.
	maxPictureBytes = 300_000

	// edgeCaseIndex lists the pages that the manual's index leaves out, so that a newcomer does not meet them.
	edgeCaseIndex = "docs/reference/README.md"

	runbookIndex = "docs/runbooks/README.md"
	commandIndex = "docs/reference/commands/README.md"

	releasedReferences = "internal/dev/lint/testdata/released-references.txt"
)

func TestManual(t *testing.T) {
	for _, problem := range checkManual(t, os.DirFS(".")) {
		t.Error(problem)
	}
}

func TestManualCheckFindsEachProblem(t *testing.T) {
	const page = "docs/use/a.md"
	for want, change := range map[string]struct{ file, text string }{
		"":                           {page, "# A\n\n`guests` [b](#a) [c](https://example.com/docs/c)\n```\n[d](d.md) room\n```\n"},
		"docs/use/b.md is missing":   {page, "# A\n\n[b](b.md)"},
		"has no heading for #b":      {page, "# A\n\n[b](#b)\n```\n# B\n```\n"},
		`private word "Guests"`:      {page, "# A\n\nGuests log in."},
		"is not in docs/README.md":   {"docs/use/new.md", "# New"},
		"docs/a.md is missing":       {"cmd/main.go", `const hint = "see docs/a.md."`},
		"has no heading for #other":  {"deploy/site.yml", "# docs/use/a.md#other"},
		`"earlier\nrelease" belongs`: {page, "# A\n\nAn earlier\nrelease hangs."},
		"has no heading for #old":    {releasedReferences, "docs/use/a.md#old\n"},
		"is larger than":             {"docs/console.png", strings.Repeat("x", maxPictureBytes+1)},
	} {
		tree := fstest.MapFS{
			"docs/README.md":      {Data: []byte("[a](use/a.md#a) [rare](reference/README.md) [r](runbooks/README.md)")},
			runbookIndex:          {Data: []byte("[c](../reference/commands/README.md)")},
			commandIndex:          {Data: []byte("# Commands")},
			edgeCaseIndex:         {Data: []byte("[b](b.md)")},
			"docs/reference/b.md": {Data: []byte("# B")},
			releasedReferences:    {Data: []byte("docs/use/a.md#a\n")},
			page:                  {Data: []byte("# A")},
			"cmd/main.go":         {Data: []byte("// docs/use/a.md, https://example.com/docs/b")},
		}
		tree[change.file] = &fstest.MapFile{Data: []byte(change.text)}
		problems := checkManual(t, tree)
		if got := strings.Join(problems, "\n"); len(problems) != min(len(want), 1) || !strings.Contains(got, want) {
			t.Errorf("with %s changed, the problems are %q; want %q", change.file, problems, want)
		}
	}
}

// manualCheck collects the problems of the manual, and of the references to it.
type manualCheck struct {
	tree     fs.FS
	anchors  map[string][]string // by page, so that a page is not parsed again for each link to it
	problems []string
}

func checkManual(t *testing.T, tree fs.FS) []string {
	c := &manualCheck{tree: tree, anchors: map[string][]string{}}
	indexed := linksOf("docs/README.md", c.prose("docs/README.md"))
	indexed = append(indexed, linksOf(edgeCaseIndex, c.prose(edgeCaseIndex))...)
	indexed = append(indexed, linksOf(runbookIndex, c.prose(runbookIndex))...)
	indexed = append(indexed, linksOf(commandIndex, c.prose(commandIndex))...)
	c.source(releasedReferences)
	err := fs.WalkDir(tree, ".", func(file string, entry fs.DirEntry, err error) error {
		inDocs := strings.HasPrefix(file, "docs/")
		switch suffix := path.Ext(file); {
		case err != nil:
			return err
		case entry.IsDir() && slices.Contains([]string{".git", "dist", "node_modules", "testdata"}, entry.Name()):
			return fs.SkipDir
		case entry.IsDir(), file == "internal/dev/lint/manual_test.go":
		case suffix == ".md" && (inDocs || path.Dir(file) == "." || path.Dir(file) == "bench" || path.Dir(file) == "release"):
			c.page(file)
			if inDocs && file != "docs/README.md" && !slices.Contains(indexed, file) {
				c.report(file, "the page is not in docs/README.md or %s", edgeCaseIndex)
			}
		case suffix == ".png" && inDocs:
			if len(c.read(file)) > maxPictureBytes {
				c.report(file, "the picture is larger than %d bytes", maxPictureBytes)
			}
		case slices.Contains(sourceSuffixes, suffix):
			c.source(file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return c.problems
}

func (c *manualCheck) page(file string) {
	prose := c.prose(file)
	for _, target := range linksOf(file, prose) {
		c.reference(file, target)
	}
	if folder := path.Dir(file); path.Dir(folder) == "docs" && folder != "docs/reference" {
		for _, words := range earlierRelease.FindAllString(prose, -1) {
			c.report(file, "the sentence with %q belongs in CHANGELOG.md", words)
		}
	}
	if slices.Contains([]string{"ARCHITECTURE.md", "CONTRIBUTING.md", "DECISIONS.md", "VERIFICATION.md"}, file) { // these explain the source code's words
		return
	}
	for _, word := range privateWord.FindAllString(linkTarget.ReplaceAllString(codeSpan.ReplaceAllString(prose, ""), ""), -1) {
		c.report(file, "replace the private word %q by the one that users of Kafka know", word)
	}
}

func (c *manualCheck) source(file string) {
	for line := range strings.Lines(c.read(file)) {
		if !strings.Contains(line, "docs/") { // much faster than the expression
			continue
		}
		for _, match := range docsPath.FindAllStringSubmatch(line, -1) {
			c.reference(file, match[1])
		}
	}
}

// reference checks a path from the root, which may end with the anchor of a heading.
func (c *manualCheck) reference(from, target string) {
	file, anchor, _ := strings.Cut(target, "#")
	if _, err := fs.Stat(c.tree, file); err != nil {
		c.report(from, "%s is missing", file)
	} else if anchor != "" && !slices.Contains(c.anchorsIn(file), anchor) {
		c.report(from, "%s has no heading for #%s", file, anchor)
	}
}

func (c *manualCheck) anchorsIn(file string) []string {
	if _, parsed := c.anchors[file]; !parsed {
		c.anchors[file] = anchorsOf(c.prose(file))
	}
	return c.anchors[file]
}

// prose returns a page without its code blocks and comments.
func (c *manualCheck) prose(file string) string { return hiddenText.ReplaceAllString(c.read(file), "") }

func (c *manualCheck) read(file string) string {
	text, err := fs.ReadFile(c.tree, file)
	if err != nil {
		c.report(file, "%v", err)
	}
	return string(text)
}

func (c *manualCheck) report(file, format string, args ...any) {
	c.problems = append(c.problems, file+": "+fmt.Sprintf(format, args...))
}

// linksOf returns the targets of a page's relative links, as paths from the root. A link to a heading also yields its page.
func linksOf(page, prose string) (targets []string) {
	for _, match := range linkTarget.FindAllStringSubmatch(codeSpan.ReplaceAllString(prose, ""), -1) {
		if strings.Contains(match[1], "://") {
			continue
		}
		file, anchor, hasAnchor := strings.Cut(match[1], "#")
		if file == "" {
			file = path.Base(page)
		}
		file = path.Join(path.Dir(page), file)
		targets = append(targets, file)
		if hasAnchor {
			targets = append(targets, file+"#"+anchor)
		}
	}
	return targets
}

// anchorsOf returns the anchors that GitHub gives the headings of a page.
func anchorsOf(prose string) (anchors []string) {
	seen := map[string]int{}
	for _, match := range heading.FindAllStringSubmatch(prose, -1) {
		slug := strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(match[1]), ""), " ", "-")
		if earlier := seen[slug]; earlier > 0 {
			anchors = append(anchors, fmt.Sprintf("%s-%d", slug, earlier))
		} else {
			anchors = append(anchors, slug)
		}
		seen[slug]++
	}
	return anchors
}
