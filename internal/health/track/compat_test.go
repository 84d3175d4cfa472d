package track

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
)

func TestCompatRecordedStarts(t *testing.T) {
	read := 0
	compat.EachDataDir(t, func(t *testing.T, dir string) {
		stored, err := readStarts(filepath.Join(dir, startsFile))
		if errors.Is(err, fs.ErrNotExist) { // before 0.8.0
			return
		}

		read++
		id := Object{Process: "never-started", OwnerOnly: true}.ID()
		if err != nil || stored[id].FailedIn != restStopped {
			t.Errorf("got %+v, error %v; want a failed start of %s", stored, err, id)
		}
	})
	if read == 0 {
		t.Errorf("no release has %s", startsFile)
	}
}
