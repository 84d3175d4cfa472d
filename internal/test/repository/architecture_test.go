// Package repository_test checks what the documents say about the whole module.
package repository_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const module = "github.com/ipvs-ha/ipvs-ha/"

// importRules are the rules in ARCHITECTURE.md. They also cover indirect imports. Our own packages are written with a
// leading slash.
var importRules = []struct{ packages, forbidden, except, why string }{
	{`^/ipvs$`, `^/|^[^/]*\.`, `/go-immutable-radix/|/golang-lru/`, "programs that only handle tables import it"},
	{`^/kernel$`, `hashicorp/(raft|memberlist)|^/cluster`, ``, "it is a library, independent of the cluster"},
	{`^/cluster/(lease|internal/(grouplease|leasing|loan|pair|isolation|twin))$`, `hashicorp/|^net$|^/cluster$`, ``, "the simulations run the protocols without raft or a network"},
	{`^/cluster/internal/serving$`, `hashicorp/memberlist|^/cluster$|^/cluster/internal/(discovery|transport)$`, ``, "it sees the node only through its interfaces"},
	{`^/cluster/internal/transport$`, `^/cluster(/lease)?$|^/cluster/internal/`, ``, "it sees the node only through its configuration"},
	{`^/cluster/(lease|peer|internal/)`, `^/cluster/internal/serving$`, ``, "only package cluster connects the leases to a node"},
	{`^/cluster(/|$)`, `^/(ipvs|fsm|internal/api|configs)$`, ``, "the cluster does not know what it replicates"},
	{`^/fsm$`, `^/`, `^/(ipvs|internal/model/(access|feature|slot))$`, "every member must apply an entry in the same way, whatever its host"},
	{`^/internal/agent/`, `^/internal/agent$`, ``, "a part is tested without an agent"},
}

func TestImportRules(t *testing.T) {
	out, err := exec.Command("go", "list", "-json=ImportPath,Deps", "./...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}
	deps := map[string][]string{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p struct {
			ImportPath string
			Deps       []string
		}
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		deps[p.ImportPath] = p.Deps
	}
	matches := func(pattern, path string) bool {
		return pattern != "" && regexp.MustCompile(pattern).MatchString(strings.Replace(path, module, "/", 1))
	}
	for _, rule := range importRules {
		applied := false
		for name, imported := range deps {
			if !matches(rule.packages, name) {
				continue
			}
			applied = true
			for _, d := range imported {
				if matches(rule.forbidden, d) && !matches(rule.except, d) {
					t.Errorf("%s must not depend on %s: %s", name, d, rule.why)
				}
			}
		}
		if !applied {
			t.Errorf("no package matches %s", rule.packages)
		}
	}
	checkLeaseBorder(t)
}

// checkLeaseBorder keeps the machines that prevent two owners, and so their locks, out of package cluster.
func checkLeaseBorder(t *testing.T) {
	files, err := filepath.Glob("cluster/*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no files in cluster: %v", err)
	}
	crossing := regexp.MustCompile(`(lease|pair)\.(New\w*\(|Slots\b)|\*(lease|grouplease|pair)\.Machine|\.Inspect\b`)
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if found := crossing.Find(text); found != nil && !strings.HasSuffix(file, "_test.go") {
			t.Errorf("%s has %s: only package serving may run those machines", file, found)
		}
	}
}

// TestArchitectureNamesRealFiles checks the files that ARCHITECTURE.md sends its readers to.
func TestArchitectureNamesRealFiles(t *testing.T) {
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	names := regexp.MustCompile(`[\w/-]+\.(go|md)\b`).FindAllString(string(page), -1)
	if len(names) == 0 {
		t.Error("ARCHITECTURE.md names no files")
	}
	for _, name := range names {
		_, atTop := os.Stat(name)
		_, inPart := os.Stat(filepath.Join("internal/agent", name))
		if atTop != nil && inPart != nil {
			t.Errorf("ARCHITECTURE.md names %s, which does not exist", name)
		}
	}
}

// TestArchitectureNamesInternalPackages requires one row for each package in internal, and no other.
func TestArchitectureNamesInternalPackages(t *testing.T) {
	files := repositoryTexts(t)
	rows := map[string]int{}
	for _, row := range regexp.MustCompile("(?m)^\\| `(internal/[\\w/]+)` \\| \\S").FindAllStringSubmatch(files["ARCHITECTURE.md"], -1) {
		rows[row[1]]++
	}

	packages := map[string]bool{}
	for name := range files {
		if strings.HasPrefix(name, "internal/") && strings.HasSuffix(name, ".go") && !strings.Contains(name, "/testdata/") {
			packages[filepath.Dir(name)] = true
		}
	}

	for name := range packages {
		if rows[name] != 1 {
			t.Errorf("ARCHITECTURE.md has %d rows for %s, want 1", rows[name], name)
		}
	}
	for name := range rows {
		if !packages[name] {
			t.Errorf("ARCHITECTURE.md names %s, which is no package", name)
		}
	}
}

// TestArchitectureNamesRealFunctions checks the tables that follow a write and a change of role.
func TestArchitectureNamesRealFunctions(t *testing.T) {
	files := repositoryTexts(t)
	rows := regexp.MustCompile("(?m)^\\| `(?:(\\w+)\\.)?(\\w+)` \\| `(\\S+\\.go)` \\|").FindAllStringSubmatch(files["ARCHITECTURE.md"], -1)
	if len(rows) == 0 {
		t.Error("ARCHITECTURE.md names no functions")
	}
	for _, row := range rows {
		receiver, function, file := row[1], row[2], row[3]
		declaration := "func " + function + "("
		if receiver != "" {
			declaration = receiver + ") " + function + "("
		}
		if !strings.Contains(files[file]+files["internal/agent/"+file], declaration) {
			t.Errorf("ARCHITECTURE.md names a function that its file lacks: %s", row[0])
		}
	}
}
