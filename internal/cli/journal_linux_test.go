package cli

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/cli/session"
)

func TestJournalPriorities(t *testing.T) {
	for _, format := range []string{"text", "json"} {
		for inodeOffset, want := range []string{`^<7>.*\n<6>.*\n<4>.*\n<3>.*\n(<3>.*\n)+$`, `^([^<].*\n){5,}$`} {
			f, err := os.Create(filepath.Join(t.TempDir(), "stderr"))
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { f.Close() })
			var s unix.Stat_t
			if err := unix.Stat(f.Name(), &s); err != nil {
				t.Fatal(err)
			}
			t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", s.Dev, s.Ino+uint64(inodeOffset)))
			cmd := &cobra.Command{}
			cmd.SetErr(f)
			log, err := session.NewLogger(cmd, f, "debug", format)
			if err != nil {
				t.Fatal(err)
			}
			log.Debug("a")
			log.With("level", "WARN").Info("ERROR\nb")
			log.Warn("c")
			log.Error("d")
			run(t.Context(), unlinked, []string{"agent", "--check", "--config", f.Name() + ".missing"}, nil, io.Discard, f)
			if got, err := os.ReadFile(f.Name()); err != nil || !regexp.MustCompile(want).Match(got) {
				t.Errorf("%s: want %s, got %v\n%s", format, want, err, got)
			}
		}
	}
}
