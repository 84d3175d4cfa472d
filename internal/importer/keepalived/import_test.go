package keepalived_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/ipvsadm"
	"github.com/ipvs-ha/ipvs-ha/internal/importer/keepalived"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// ids are the values of --config-id.
var ids = map[string]string{"conditional": "lb1"}

func optionsFor(name string) keepalived.Options {
	return keepalived.Options{Files: keepalived.Disk{}, ID: ids[strings.TrimSuffix(filepath.Base(name), ".conf")]}
}

// inputs returns the names of the test inputs.
func inputs(t testing.TB) []string {
	t.Helper()
	files, err := filepath.Glob("testdata/*.conf")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	return files
}

func read(t *testing.T, name string) *keepalived.Import {
	t.Helper()
	data, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	im, err := keepalived.Read(data, name, optionsFor(name))
	if err != nil {
		t.Fatal(err)
	}
	return im
}

// render returns the table, the agents and the notes as text.
func render(t *testing.T, im *keepalived.Import) string {
	t.Helper()
	table, err := configs.FormatTable(im.Document, "yaml")
	if err != nil {
		t.Fatal(err)
	}
	b := strings.Builder{}
	b.Write(table)
	for _, n := range im.Nodes {
		fmt.Fprintf(&b, "--- # %s\n%s", n.Title, n.YAML)
	}
	b.WriteString("---\n")
	for _, n := range im.Notes {
		fmt.Fprintf(&b, "%s %s:%d", n.Kind, filepath.Base(n.File), n.Line)
		for _, p := range n.More {
			fmt.Fprintf(&b, ",%d", p.Line)
		}
		fmt.Fprintf(&b, " %s: %s\n", n.Path, n.Reason)
		if n.Table != "" {
			fmt.Fprintf(&b, "    %s\n", n.Table)
		}
		if n.YAML != "" {
			fmt.Fprintf(&b, "    %s\n", n.YAML)
		}
	}
	return b.String()
}

// TestImport compares the result for each kind of configuration with a golden file, and checks that
// apply and the agent accept it.
func TestImport(t *testing.T) {
	for _, file := range inputs(t) {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".conf"), func(t *testing.T) {
			im := read(t, file)
			got := render(t, im)
			golden := strings.TrimSuffix(file, ".conf") + ".golden"
			if *update {
				if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(string(want), got); diff != "" {
				t.Errorf("(-want +got)\n%s", diff)
			}
			table, _, _ := strings.Cut(got, "---")
			if _, err := configs.ParseTable([]byte(table), golden); err != nil {
				t.Errorf("apply refuses the table: %v", err)
			}
			for _, n := range im.Nodes {
				checkNode(t, n)
			}
		})
	}
}

// thresholds are the options that ipvsadm does not save.
var thresholds = regexp.MustCompile(` -[xy] \d+`)

// TestSameKernelTable compares the services with those that keepalived 2.2.7 itself put into a kernel,
// as ipvsadm -Sn printed them (files *.kernel).
func TestSameKernelTable(t *testing.T) {
	files, err := filepath.Glob("testdata/*.kernel")
	if err != nil || len(files) == 0 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	sorted := func(text string) []string {
		return slices.Sorted(strings.Lines(thresholds.ReplaceAllString(text, "")))
	}
	for _, file := range files {
		want, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		table, err := read(t, strings.TrimSuffix(file, ".kernel")+".conf").Document.Table()
		if err != nil {
			t.Fatal(err)
		}
		var got strings.Builder
		if err := ipvsadm.Write(&got, table); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(sorted(string(want)), sorted(got.String())); diff != "" {
			t.Errorf("%s (-want +got)\n%s", file, diff)
		}
	}
}

// checkNode checks that an agent accepts its configuration, with addresses instead of placeholders.
func checkNode(t *testing.T, n keepalived.Node) {
	t.Helper()
	var names []string
	text := regexp.MustCompile(`ADDRESS-OF-[\w.-]+`).ReplaceAllStringFunc(n.YAML, func(name string) string {
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
		return fmt.Sprint("10.9.0.", 201+slices.Index(names, name))
	})
	file := filepath.Join(t.TempDir(), "config.yaml")
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := configs.Load(file); err != nil {
		t.Errorf("the agent refuses the configuration of the %s: %v\n%s", n.Title, err, text)
	}
}
