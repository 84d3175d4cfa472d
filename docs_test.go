package ipvsha_test

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	codeBlock    = regexp.MustCompile("(?s)```.*?```")
	markdownLink = regexp.MustCompile(`\]\(([^):\s]+)\)`) // without a colon, so not a URL
	pageMention  = regexp.MustCompile(`(?:\\?"([\w ]+)\\?" in )?\b(docs/[\w-]+\.(?:md|png))(?:#([\w-]+))?`)
	pageHeading  = regexp.MustCompile(`(?m)^#+ (.+)$`)
	notInAnchor  = regexp.MustCompile(`[^\w -]`)
	testMention  = regexp.MustCompile("[`=]((?:Test|Benchmark)[A-Z]\\w+)")
	testFunction = regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)\w+)\(`)
)

// TestDocumentLinks checks the relative links in Markdown files, and the pages and sections that any
// file names, such as a message or a comment.
func TestDocumentLinks(t *testing.T) {
	files := repositoryTexts(t)
	check := func(from, target, anchor string) {
		if _, err := os.Stat(target); err != nil {
			t.Errorf("%s refers to %s, which does not exist", from, target)
		} else if anchor != "" && !hasAnchor(files[target], anchor) {
			t.Errorf("%s refers to %s, which has no heading for #%s", from, target, anchor)
		}
	}
	for name, text := range files {
		if strings.Contains(text, "docs/") { // much quicker than the expression
			for _, m := range pageMention.FindAllStringSubmatch(text, -1) {
				check(name, m[2], cmp.Or(m[3], anchorOf(m[1])))
			}
		}
		if path.Ext(name) != ".md" {
			continue
		}
		for _, m := range markdownLink.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if target == "" {
				target = path.Base(name)
			}
			check(name, path.Join(path.Dir(name), target), anchor)
		}
		if path.Dir(name) == "docs" && !strings.Contains(files["README.md"], "]("+name+") |") {
			t.Errorf("the table of pages in README.md lacks %s", name)
		}
	}
}

// TestDocumentedTests checks that the tests exist that Markdown files name as evidence.
func TestDocumentedTests(t *testing.T) {
	files := repositoryTexts(t)
	exists := map[string]bool{}
	for _, text := range files {
		for _, m := range testFunction.FindAllStringSubmatch(text, -1) {
			exists[m[1]] = true
		}
	}
	for name, text := range files {
		if path.Ext(name) != ".md" {
			continue
		}
		for _, m := range testMention.FindAllStringSubmatch(text, -1) {
			if !exists[m[1]] {
				t.Errorf("%s names %s, which does not exist", name, m[1])
			}
		}
	}
}

func anchorOf(heading string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}

func hasAnchor(page, anchor string) bool {
	for _, m := range pageHeading.FindAllStringSubmatch(codeBlock.ReplaceAllString(page, ""), -1) {
		if anchorOf(m[1]) == anchor {
			return true
		}
	}
	return false
}

// repositoryTexts returns the text files by path, without build output and downloads.
func repositoryTexts(t *testing.T) map[string]string {
	t.Helper()
	files := map[string]string{}
	err := fs.WalkDir(os.DirFS("."), ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && (name == ".git" || name == ".guest" || name == "bin" || entry.Name() == "node_modules"):
			return fs.SkipDir
		case !entry.Type().IsRegular():
			return nil
		}
		data, err := os.ReadFile(name)
		if text := string(data); !strings.Contains(text, "\x00") {
			files[name] = text
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}
