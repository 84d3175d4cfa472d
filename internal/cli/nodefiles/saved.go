package nodefiles

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/ipvs-ha/ipvs-ha/internal/linux/durable"
)

// maxCopies is the number of copies that one file can have.
const maxCopies = 1000

// Save copies the file that c replaces to one that only this user can read, and returns its path. It never replaces
// an earlier copy. The path is empty if nothing would be lost.
func (c Change) Save() (path string, _ error) {
	if c.Conflict == "" || c.kind == programKind {
		return "", nil
	}
	old, err := os.ReadFile(c.Path)
	if err != nil {
		return "", asRoot(err)
	}

	for n := 1; n <= maxCopies; n++ {
		path := fmt.Sprintf("%s.saved-%d", c.Path, n)
		info, err := os.Lstat(path)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return path, asRoot(durable.ReplaceShared(path, old))
		case err != nil:
			return "", asRoot(err)
		case info.Mode() != 0o600: // not a copy of this kind
			continue
		}
		if earlier, err := os.ReadFile(path); err == nil && bytes.Equal(earlier, old) {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s has %d saved copies; delete those that you do not need", c.Path, maxCopies)
}
