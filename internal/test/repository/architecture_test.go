// Package repository_test checks what the documents say about the whole module.
package repository_test

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

func architecture(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("ARCHITECTURE.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

// TestArchitectureNamesRealFiles checks the files and folders that ARCHITECTURE.md sends its readers to.
func TestArchitectureNamesRealFiles(t *testing.T) {
	names := regexp.MustCompile("[` ]([\\w.-]+(?:/[\\w.-]+)+)`").FindAllStringSubmatch(architecture(t), -1)
	if len(names) == 0 {
		t.Error("ARCHITECTURE.md names no files")
	}
	for _, name := range names {
		if _, err := os.Stat(name[1]); err != nil {
			t.Errorf("ARCHITECTURE.md names %s, which does not exist", name[1])
		}
	}
}

// TestArchitectureNamesRealFunctions checks the tables that follow a write, a change of role and a failover.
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
		if !strings.Contains(files[file], declaration) {
			t.Errorf("ARCHITECTURE.md names a function that its file lacks: %s", row[0])
		}
	}
}
