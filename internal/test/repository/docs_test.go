package repository_test

import (
	"cmp"
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

var (
	codeBlock      = regexp.MustCompile("(?s)```.*?```")
	markdownLink   = regexp.MustCompile(`\]\(([^):\s]+)\)`) // without a colon, so not a URL
	pageMention    = regexp.MustCompile(`(?:\\?"([\w ]+)\\?" in )?\b(docs/[\w/-]+\.(?:md|png))(?:#([\w-]+))?`)
	pageHeading    = regexp.MustCompile(`(?m)^#+ (.+)$`)
	mainHeading    = regexp.MustCompile(`(?m)^## .+$`)
	releaseMention = regexp.MustCompile(`\s(0\.[1-9]\d*\.\d+)\b`)
	notInAnchor    = regexp.MustCompile(`[^\w -]`)
	testMention    = regexp.MustCompile("[`=]((?:Test|Benchmark)[A-Z]\\w+)")
	testFunction   = regexp.MustCompile(`(?m)^func ((?:Test|Benchmark)\w+)\(`)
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
			target = path.Join(path.Dir(name), target)
			check(name, target, anchor)
			if inManual(name) && !inManual(target) && path.Dir(target) != "." && target != "cluster/protocol.md" {
				t.Errorf("%s sends an operator into the source, to %s", name, target)
			}
		}
		if inManual(name) && !strings.Contains(files["README.md"], "]("+name+")") {
			t.Errorf("the tables of pages in README.md lack %s", name)
		}
	}
}

func inManual(name string) bool { return strings.HasPrefix(name, "docs/") }

// TestPagesThatReleasesName keeps the pages and sections to which the messages and generated configurations of releases refer.
func TestPagesThatReleasesName(t *testing.T) {
	const names = `follow groups migration#take-over-on-the-same-hosts pairs#from-a-pair-to-three-nodes real-servers
		troubleshooting#a-lost-majority reference/ansible reference/anycast reference/clouds reference/configuration
		reference/containers reference/firewall reference/forwarding#tunnels reference/hooks#privileged-commands
		reference/keepalived#what-clients-notice reference/keepalived#a-server-that-is-the-host-itself reference/kubernetes
		reference/notifications reference/port-lists#ftp reference/routes#a-second-uplink
		reference/security#giving-a-secret-to-a-cluster-that-has-none reference/snat#protocols reference/tracking#commands`

	for name := range strings.FieldsSeq(names) {
		page, anchor, _ := strings.Cut(name, "#")
		if text, err := os.ReadFile("docs/" + page + ".md"); err != nil || anchor != "" && !hasAnchor(string(text), anchor) {
			t.Errorf("the manual lacks %s: %v", name, err)
		}
	}
}

// TestManualSize keeps the guide short enough to be read in an hour. It counts words as wc does.
func TestManualSize(t *testing.T) {
	words := 0
	for name, text := range repositoryTexts(t) {
		if path.Dir(name) == "docs" && path.Ext(name) == ".md" {
			words += len(strings.Fields(text))
		}
	}
	if words > 15_000 {
		t.Errorf("the guide has %d words; the limit is 15,000", words)
	}
}

// TestFormOfPages gives the pages on behaviour one form, and requires that the list of limits leads to each of them.
func TestFormOfPages(t *testing.T) {
	files := repositoryTexts(t)
	const pages = `clients connections failover fence firewall forwarding groups health hooks ipvsadm keepalived members
		port-lists routes security server-checks servers snat table tracking`

	for page := range strings.FieldsSeq(pages) {
		text := codeBlock.ReplaceAllString(files["docs/reference/"+page+".md"], "")
		if got, want := mainHeading.FindAllString(text, -1), []string{"## Example", "## Rules", "## Limits"}; !slices.Equal(got, want) {
			t.Errorf("%s.md has the sections %q, want %q", page, got, want)
		}

		if !strings.Contains(files["docs/reference/limits.md"], "]("+page+".md#") {
			t.Errorf("limits.md names no limit of %s.md", page)
		}
	}
}

// TestOldReleasesHaveOnePage keeps remarks on old releases out of the pages on today's product. Figures name the
// version that they measured.
func TestOldReleasesHaveOnePage(t *testing.T) {
	exempt := []string{"upgrades.md", "benchmarks.md", "measurements.md"}

	for name, text := range repositoryTexts(t) {
		if !inManual(name) || slices.Contains(exempt, path.Base(name)) {
			continue
		}

		for _, m := range releaseMention.FindAllStringSubmatch(text, -1) {
			if m[1] != release.Version {
				t.Errorf("%s names the release %s; move that to upgrades.md or to the changelog", name, m[1])
			}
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
