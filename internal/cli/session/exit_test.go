package session

import (
	"fmt"
	"io/fs"
	"strings"
	"syscall"
	"testing"
)

func TestAClosedConfigurationGetsOneRemedy(t *testing.T) {
	closed := &fs.PathError{Op: "open", Path: DefaultConfig, Err: syscall.EACCES}
	for err, remedies := range map[error]int{
		fmt.Errorf("configuration: %w", closed):                             1,
		fmt.Errorf("%w; run this command as root", closed):                  1,
		&fs.PathError{Op: "open", Path: DefaultConfig, Err: syscall.ENOENT}: 0,
		&fs.PathError{Op: "open", Path: "table.yaml", Err: syscall.EACCES}:  0,
	} {
		if text := ErrorText(err); strings.Count(text, "as root") != remedies {
			t.Errorf("got %q, want %d remedies", text, remedies)
		}
	}
}
