package reload

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/health/command"
)

func (s *site) Confirm(context.Context, map[string][]string) (command.Confirmation, error) {
	s.confirmed.Add(1)
	answer, _ := s.answer.Load().(command.Confirmation)
	return answer, nil
}

func TestChangeThatTheCheckerCannotHoldBack(t *testing.T) {
	const note, attention = "note config-changed", "attention checker-commands: "
	socket := filepath.Join(t.TempDir(), "s")
	file := func(hook, more string) string {
		return fmt.Sprintf("hooks: {stop: [%s]%s}\nchecks: {socket: %s}\n", hook, more, socket)
	}
	inSite(t, file("/a", ""), func(t *testing.T, s *site) {
		restart := func(answer command.Confirmation) { // the stamp of this file differs by its size
			s.answer.Store(answer)
			if err := os.WriteFile(socket, make([]byte, s.confirmed.Load()+1), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		restart(command.Confirmation{Remembers: true})
		s.reports()
		s.write(file("/bb", ""))
		s.reports(note)
		before := s.confirmed.Load()
		s.reports(note)
		if s.confirmed.Load() != before {
			t.Error("an idle agent keeps asking the checker")
		}
		restart(command.Confirmation{Remembers: true, Lacks: 1})
		s.reports(note, attention+"the checker has started with changes in FILE")
		restart(command.Confirmation{})
		s.reports(note, attention+"FILE changes commands that are in effect")
		s.write(file("/a", ", active: [/new]")) // it takes nothing away
		s.reports(note)
		s.write("hooks: {stop: [/a]}\n")
		s.reports("note restart-needed", attention+"FILE has another checks.socket")
	})
}
