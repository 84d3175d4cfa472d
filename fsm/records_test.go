package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func withDNS(c ipvs.DNSCheck) Replace {
	r := persistentWith(ipvs.ClientsStay, 1)
	r.Checks = ipvs.Checks{{Name: "names", DNS: &c}}
	return r
}

func TestRecordChecksAreStored(t *testing.T) {
	m := machineWith(t, 1, Raise(levelRecords), withDNS(ipvs.DNSCheck{Type: "A"}))
	without := m.State().Revision()
	strict := withDNS(ipvs.DNSCheck{Type: "A", RequireAnswer: true, Expect: "192.0.2.1"})
	wantAfter(t, m, strict, "1")
	with := m.State().Revision()
	var snapshot bytes.Buffer
	if err := writeSnapshot(&snapshot, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "snapshot-v1-records.jsonl", snapshot.Bytes())
	checkGolden(t, "digest-records.txt", fmt.Appendln(nil, digestFromScratch(m.State())))

	wantAfter(t, m, Rollback{To: without}, "1")
	backup := backupOf(t, m.State(), "id")
	if level := backup.State.Level(); level != levelRecords {
		t.Errorf("a backup with the keys in its history has level %d", level)
	}
	restored := machineWith(t, 1, Raise(levelRecords))
	wantAfter(t, restored, backup.Restore(false), "1")
	wantAfter(t, restored, Rollback{To: with}, "1")
	if got := restored.State().Table().Checks(); !got.Equal(strict.Checks) {
		t.Errorf("the restored check is %+v", got[0].DNS)
	}

	understated := m.State()
	understated.level = levelStay
	file, err := understated.Backup(BackupOrigin{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := ReadBackup(file); err == nil {
		t.Error("a backup has the keys below their level")
	}
}

func TestRecordChecksNeedTheirLevel(t *testing.T) {
	required, expected := withDNS(ipvs.DNSCheck{RequireAnswer: true}), withDNS(ipvs.DNSCheck{Type: "TXT", Expect: "ok"})
	large := Replace{Checks: required.Checks}
	for port := range uint16(6000) {
		s := delayed(1).Services[0]
		s.Key.Port = 1 + port
		large.Services = append(large.Services, s)
	}
	if entries, err := (Command{ID: "x", Request: large}).Entries(); len(entries) < 2 {
		t.Fatalf("the large table has no parts: %v", err)
	}
	for i, r := range []Request{required, expected, large, Edit{{Op: ipvs.SetChecks, Checks: &expected.Checks}}} {
		c := Command{ID: "x", Request: r}
		if result := submit(t, machineWith(t, 1, Raise(levelStay)), c); result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) {
			t.Errorf("request %d below the level: %v", i, result.Rejected)
		}
		m := machineWith(t, 1, Raise(levelRecords))
		if result := submit(t, m, c); !m.State().Table().Checks().NeedRecords() {
			t.Errorf("request %d has no effect: %v", i, result.Rejected)
		}
	}
}
