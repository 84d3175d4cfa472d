package session

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"
)

// Priorities has the journal's prefix for each level of slog; see sd-daemon(3).
var Priorities = map[string]string{"DEBUG": "<7>", "INFO": "<6>", "WARN": "<4>", "ERROR": "<3>"}

// IsJournal reports whether systemd has connected w to the journal. The variable alone may be inherited.
func IsJournal(w io.Writer) bool {
	var s unix.Stat_t
	f, ok := w.(*os.File)
	return ok && unix.Fstat(int(f.Fd()), &s) == nil && os.Getenv("JOURNAL_STREAM") == fmt.Sprintf("%d:%d", s.Dev, s.Ino)
}

// NewLogger returns a logger that writes to w, which leads to the standard error of cmd.
func NewLogger(cmd *cobra.Command, w io.Writer, level, format string) (*slog.Logger, error) {
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		return nil, Usagef("--log-level %q: must be debug, info, warn or error", level)
	}
	options := &slog.HandlerOptions{Level: l}
	if IsJournal(cmd.ErrOrStderr()) { // the journal adds its own timestamps
		w = journalWriter{w}
		options.ReplaceAttr = func(groups []string, a slog.Attr) slog.Attr {
			if len(groups) == 0 && a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}
	}
	switch strings.ToLower(format) {
	case "text":
		return slog.New(slog.NewTextHandler(w, options)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, options)), nil
	}
	return nil, Usagef("--log-format %q: must be text or json", format)
}

// A journalWriter gives each record its priority. Without a time, the level is the first field in both formats.
type journalWriter struct{ w io.Writer }

// Write implements io.Writer.
func (j journalWriter) Write(record []byte) (int, error) {
	level := record[max(0, bytes.IndexFunc(record, unicode.IsUpper)):]
	level = level[:max(0, bytes.IndexAny(level, ` "`))]
	_, err := j.w.Write(append([]byte(Priorities[string(level)]), record...))
	return len(record), err
}
