package nodefiles

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/configs"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func setReaders(t *testing.T, group string) {
	usual := readersGroup
	readersGroup = group
	t.Cleanup(func() { readersGroup = usual })
}

// replace does what --force does, and returns the saved copies.
func replace(t *testing.T, files ...File) (copies []string) {
	t.Helper()
	changes, err := Compare(files)
	for _, c := range changes {
		saved, saveErr := c.Save()
		err = errors.Join(err, saveErr, c.Write())
		copies = append(copies, saved)
	}
	if again, _ := Compare(files); err != nil || len(again) > 0 {
		t.Fatalf("%v, and %d changes are left", err, len(again))
	}
	return copies
}

func TestUnitsReadTheConfigurationThroughItsGroup(t *testing.T) {
	for name, line := range map[string]string{"sysusers.conf": "m " + agentUser + " ", "ipvs-ha-checker.service": "SupplementaryGroups="} {
		if text, _ := configs.SystemFiles.ReadFile(name); !strings.Contains(string(text), "\n"+line+readersGroup+"\n") {
			t.Errorf("%s lacks %s%s", name, line, readersGroup)
		}
	}
}

func TestAccessOfAConfiguration(t *testing.T) {
	testenv.Need(t, testenv.Root)
	setReaders(t, "daemon")
	gid, _ := readers()
	for name, tt := range map[string]struct {
		File
		has, want access
	}{
		"a new one":               {want: access{0, gid, 0o640}},
		"an operator's":           {has: access{7, 8, 0o660}, want: access{7, 8, 0o660}},
		"a public one":            {has: access{7, 8, 0o644}, want: access{7, 8, 0o644}},
		"private text in that":    {File{private: true}, access{7, 8, 0o644}, access{7, gid, 0o640}},
		"in a private one":        {File{private: true}, access{7, 8, 0o600}, access{7, 8, 0o600}},
		"from before the service": {File{forService: true}, access{0, 0, 0o600}, access{0, gid, 0o640}},
	} {
		f := tt.File
		f.Path, f.kind, f.text = filepath.Join(t.TempDir(), "config.yaml"), configKind, "new"
		if tt.has.mode != 0 {
			if err := errors.Join(os.WriteFile(f.Path, nil, 0o600), os.Chown(f.Path, tt.has.uid, tt.has.gid), os.Chmod(f.Path, tt.has.mode)); err != nil {
				t.Fatal(err)
			}
		}
		replace(t, f)
		if got, _ := accessOf(f.Path); got != tt.want {
			t.Errorf("%s has %+v, want %+v", name, got, tt.want)
		}
	}
}

func TestCopiesAndLinks(t *testing.T) {
	link, target := filepath.Join(t.TempDir(), "config.yaml"), filepath.Join(t.TempDir(), "target")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	if _, err := Compare([]File{{Path: link}}); err == nil || !strings.Contains(err.Error(), "leads to no file") {
		t.Errorf("a dangling link: %v", err)
	}
	if err := os.WriteFile(target, []byte("a"), 0o644); err != nil {
		t.Fatal(err)
	}

	old := "a"
	for _, step := range []struct{ text, copy string }{{"b", "1"}, {"a", "2"}, {"c", "1"}, {"d", "3"}} {
		saved := replace(t, File{Path: link, kind: configKind, text: step.text})[0]
		if has, _ := accessOf(saved); saved != link+".saved-"+step.copy || has.mode != 0o600 || existingText(saved) != old {
			t.Errorf("%q is saved as %s, with %+v and %q", old, saved, has, existingText(saved))
		}
		if old = existingText(target); old != step.text {
			t.Errorf("the link's target has %q, want %q", old, step.text)
		}
	}
}
