package repository_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const module = "github.com/ipvs-ha/ipvs-ha"

// A goPackage has the imports of a package without those of its tests. Our own packages are written with a leading
// slash in place of the module.
type goPackage struct {
	ImportPath string
	Imports    []string
	Deps       []string // also the indirect ones
}

func listPackages(t *testing.T) (packages []goPackage) {
	t.Helper()
	out, err := exec.Command("go", "list", "-json=ImportPath,Imports,Deps", "./...").Output()
	if err != nil {
		t.Fatalf("go list: %v", err)
	}

	out = bytes.ReplaceAll(out, []byte(module), nil)
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		packages = append(packages, p)
	}
	return packages
}

// TestLayers requires that each package is in a row of the tables of folders in ARCHITECTURE.md, and imports nothing
// from an earlier row.
func TestLayers(t *testing.T) {
	packages := listPackages(t)
	checkOrder(t, packages, "/", folderRows(t, "## Layers"))
	checkOrder(t, packages, "/internal/agent/", folderRows(t, "### The agent"))
}

// folderRows returns the folders in the first column of the table under a heading.
func folderRows(t *testing.T, heading string) (rows [][]string) {
	t.Helper()
	_, section, _ := strings.Cut(architecture(t), "\n"+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")

	for _, cell := range regexp.MustCompile("(?m)^\\| `([^|]+)` \\|").FindAllStringSubmatch(section, -1) {
		rows = append(rows, strings.Split(cell[1], "`, `"))
	}
	if len(rows) == 0 {
		t.Fatalf("ARCHITECTURE.md has no table of folders under %q", heading)
	}
	return rows
}

// checkOrder judges the imports among the packages below root, to which the folders in rows are relative.
func checkOrder(t *testing.T, packages []goPackage, root string, rows [][]string) {
	rowOf := map[string]int{}
	for i, folders := range rows {
		for _, folder := range folders {
			inside := func(p goPackage) bool { return strings.HasPrefix(p.ImportPath+"/", root+folder+"/") }
			if !slices.ContainsFunc(packages, inside) {
				t.Errorf("ARCHITECTURE.md has a row for %s%s, where there is no package", root, folder)
			}

			for _, p := range packages {
				if inside(p) {
					rowOf[p.ImportPath] = i
				}
			}
		}
	}

	for _, p := range packages {
		own, placed := rowOf[p.ImportPath]
		if !placed && strings.HasPrefix(p.ImportPath, root) {
			t.Errorf("%s is in no layer: move it into one of the folders that ARCHITECTURE.md lists for %s", p.ImportPath, root)
		}

		for _, imported := range p.Imports {
			if other, ours := rowOf[imported]; placed && ours && other < own {
				t.Errorf("%s imports %s, which is in an earlier row of ARCHITECTURE.md: move what both need to a later row", p.ImportPath, imported)
			}
		}
	}
}

// importRules say more than the order of the layers. They also cover indirect imports, unless they are direct.
var importRules = []struct {
	packages, forbidden, except string
	direct                      bool
	why                         string
}{
	{
		packages: `^/ipvs(/|$)`, forbidden: `^/|^[^/]*\.`, except: `^/ipvs(/|$)|^/internal/strictjson$|/go-immutable-radix/|/golang-lru/`,
		why: "programs that only handle tables import it",
	},
	{
		packages: `^/kernel(/|$)`, forbidden: `hashicorp/(raft|memberlist)|^/(fsm|configs)(/|$)`,
		why: "it is a library, independent of the cluster",
	},
	{
		packages: `^/fsm(/|$)`, forbidden: `^/`, except: `^/(fsm|ipvs|internal/strictjson|internal/model/(access|feature|machine|slot))(/|$)`,
		why: "every member must apply an entry in the same way, whatever its host",
	},
	{
		packages: `^/cluster(/|$)`, forbidden: `^/(ipvs|fsm|configs)(/|$)`,
		why: "the cluster does not know what it replicates",
	},
	{
		packages: `^/cluster/(lease|internal/(grouplease|leasing|loan|pair|isolation|twin))(/|$)`, forbidden: `hashicorp/|^net$|^/cluster$`,
		why: "the simulations run the protocols without raft or a network",
	},
	{
		packages: `^/cluster/internal/serving(/|$)`, forbidden: `hashicorp/memberlist|^/cluster$|^/cluster/internal/(discovery|transport)(/|$)`,
		why: "it sees the node only through its interfaces",
	},
	{
		packages: `^/cluster/internal/transport$`, forbidden: `^/cluster(/lease)?$|^/cluster/internal/`,
		why: "it sees the node only through its configuration",
	},
	{
		packages: `^/cluster/`, forbidden: `^/cluster/internal/serving$`,
		why: "only package cluster connects the leases to a node",
	},
	{
		packages: `^/internal/agent/`, forbidden: `^/internal/agent$`,
		why: "a part is tested without an agent",
	},
	{
		packages: `^/internal/cli(/|$)`, forbidden: `^/internal/agent/`, except: `^/internal/agent/director/declared$`, direct: true,
		why: "a command reaches the agent's parts through the API, or through package agent",
	},
	{
		packages: `^/internal/cli/`, forbidden: `^/internal/cli/(table|report|host|migrate|members)$`,
		why: "the families of commands share code only through package session",
	},
	{
		packages: `^/internal/api$`, forbidden: `^/api$|^/internal/api/`,
		why: "most packages need these types, so an edit of the page or the server would rebuild them all",
	},
}

func TestImportRules(t *testing.T) {
	packages := listPackages(t)
	matches := func(pattern, path string) bool {
		return pattern != "" && regexp.MustCompile(pattern).MatchString(path)
	}

	for _, rule := range importRules {
		applied := false
		for _, p := range packages {
			if !matches(rule.packages, p.ImportPath) {
				continue
			}
			applied = true

			imported := p.Deps
			if rule.direct {
				imported = p.Imports
			}
			for _, d := range imported {
				if matches(rule.forbidden, d) && !matches(rule.except, d) {
					t.Errorf("%s must not depend on %s: %s", p.ImportPath, d, rule.why)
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
