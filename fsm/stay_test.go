package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// persistentWith returns a table whose persistent service has these servers, and a backup.
func persistentWith(clients ipvs.PersistentClients, servers ...int) Replace {
	r := delayed(append(servers, 9)...)
	r.PersistentClients = clients
	s := &r.Services[0]
	s.Key.Protocol = ipvs.TCP
	s.Persistence.Timeout = 3600
	s.Destinations[len(servers)].Backup = true
	return r
}

func TestStayIsStored(t *testing.T) {
	m := machineWith(t, 1, Raise(levelStay), persistentWith("", 1, 2))
	moving := m.State().Revision()
	wantAfter(t, m, persistentWith(ipvs.ClientsStay, 1), "1 0 5m")
	staying := m.State().Revision()
	var snapshot bytes.Buffer
	if err := writeSnapshot(&snapshot, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "snapshot-v1-stay.jsonl", snapshot.Bytes())
	checkGolden(t, "digest-stay.txt", fmt.Appendln(nil, digestFromScratch(m.State())))
	wantAfter(t, machineWith(t, 1, Raise(levelStay)), backupOf(t, m.State(), "id").Restore(false), "1")

	wantAfter(t, m, Rollback{To: moving}, "1 1 0")
	backup := backupOf(t, m.State(), "id")
	if level := backup.State.Level(); level != levelStay {
		t.Errorf("a backup with the key in its history has level %d", level)
	}
	restored := machineWith(t, 1, Raise(levelStay))
	wantAfter(t, restored, backup.Restore(false), "1 1 0")
	wantAfter(t, restored, Rollback{To: staying}, "1 0 5m")
}

func TestStayNeedsItsLevel(t *testing.T) {
	large := Replace{PersistentClients: ipvs.ClientsStay}
	for port := range uint16(6000) {
		s := delayed(1).Services[0]
		s.Key.Port = 1 + port
		large.Services = append(large.Services, s)
	}
	if entries, err := (Command{ID: "x", Request: large}).Entries(); len(entries) < 2 {
		t.Fatalf("the large table has no parts: %v", err)
	}
	for i, r := range []Request{persistentWith(ipvs.ClientsStay, 1), large, Edit{{Op: ipvs.SetPersistentClients, PersistentClients: ipvs.ClientsStay}}} {
		c := Command{ID: "x", Request: r}
		if result := submit(t, machineWith(t, 1, Raise(levelDeadlines)), c); result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) {
			t.Errorf("request %d below the level: %v", i, result.Rejected)
		}
		m := machineWith(t, 1, Raise(levelStay))
		if result := submit(t, m, c); m.State().Table().PersistentClients() != ipvs.ClientsStay {
			t.Errorf("request %d has no effect: %v", i, result.Rejected)
		}
	}
}
