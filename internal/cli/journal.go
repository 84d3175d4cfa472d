package cli

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// priorities has the journal's prefix for each level of slog; see sd-daemon(3).
var priorities = map[string]string{"DEBUG": "<7>", "INFO": "<6>", "WARN": "<4>", "ERROR": "<3>"}

// isJournal reports whether systemd has connected w to the journal. The variable alone may be inherited.
func isJournal(w io.Writer) bool {
	var s unix.Stat_t
	f, ok := w.(*os.File)
	return ok && unix.Fstat(int(f.Fd()), &s) == nil && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", s.Dev, s.Ino)
}
