package doctor

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestProgramsNotesAListOfExecutableFiles(t *testing.T) {
	dir := t.TempDir()
	file := func(name string, mode os.FileMode) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, nil, mode); err != nil {
			t.Fatal(err)
		}
		return path
	}
	first := file("first", 0o755)
	found := Programs(configs.Config{Hooks: configs.Hooks{
		Active: []string{first, file("second", 0o755)}, Standby: []string{first, file("settings", 0o644)}, Stop: []string{first, dir},
	}})
	if len(found) != 1 || found[0].Object != "hooks.active" || found[0].Severity != api.Note {
		t.Errorf("got %+v, want only a note about hooks.active", found)
	}
}

func TestProgramsNotesATemplate(t *testing.T) {
	found := Programs(configs.Config{Track: []configs.Tracked{{Unit: "getty@.service"}}})
	if len(found) != 1 || found[0].Object != "track[0].unit" || found[0].Severity != api.Note {
		t.Errorf("got %+v, want only a note about the unit", found)
	}
}
