package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func withWeightKeys(absolute bool, removeAfter ipvs.Seconds) Replace {
	r := delayed(1, 2)
	r.Checks = ipvs.Checks{{Name: "load", Exec: &ipvs.ExecCheck{Run: "load", AbsoluteWeight: absolute}}}
	r.Services[0].Checks = "load"
	r.Services[0].Health.RemoveAfter = removeAfter
	return r
}

func reportedWeight(weight int32) Report {
	r := deadServer(2)
	shares := &r.Services[0].Shares
	*shares = append([]ipvs.Share{{Address: destination(1, 1).Addr, Percent: 100, Weight: weight}}, *shares...)
	return r
}

func TestWeightKeysAreStored(t *testing.T) {
	m := machineWith(t, 1, Raise(levelWeights), withWeightKeys(false, 0))

	wantAfter(t, m, withWeightKeys(true, 30), "1 1")
	wantAfter(t, m, reportedWeight(47), "47")
	var snapshot bytes.Buffer
	if err := writeSnapshot(&snapshot, m.State()); err != nil {
		t.Fatal(err)
	}
	checkGolden(t, "snapshot-v1-weights.jsonl", snapshot.Bytes())
	checkGolden(t, "digest-weights.txt", fmt.Appendln(nil, digestFromScratch(m.State())))

	backup := backupOf(t, m.State(), "id")
	if level := backup.State.Level(); level != levelWeights {
		t.Errorf("a backup with the keys has level %d", level)
	}
	restored := machineWith(t, 1, Raise(levelWeights))
	wantAfter(t, restored, backup.Restore(false), "1 1")
	if !restored.State().Table().Equal(m.State().Table()) {
		t.Error("the restored table differs")
	}
}

func TestWeightKeysNeedTheirLevel(t *testing.T) {
	absolute, removing := withWeightKeys(true, 0), withWeightKeys(false, 30)
	for i, r := range []Request{
		absolute, removing, reportedWeight(47),
		Edit{{Op: ipvs.SetChecks, Checks: &absolute.Checks}},
	} {
		c := Command{ID: "x", Request: r}
		if result := submit(t, machineWith(t, 1, Raise(levelRecords)), c); result.Rejected == nil || !errors.Is(result.Rejected, ErrLevel) {
			t.Errorf("request %d below the level: %v", i, result.Rejected)
		}
		if result := submit(t, machineWith(t, 1, Raise(levelWeights)), c); result.Rejected != nil {
			t.Errorf("request %d at the level: %v", i, result.Rejected)
		}
	}

	for _, weight := range []int32{-1, 0, ipvs.MaxReportedWeight + 1} {
		if reportedWeight(weight).check(Command{}) == nil {
			t.Errorf("a full share with the weight %d is valid", weight)
		}
	}
}

func TestReportsKeepAVerdictWhole(t *testing.T) {
	var verdicts []ipvs.ServiceVerdict
	for _, s := range tableOf(7).Services {
		v := ipvs.ServiceVerdict{Key: s.Key}
		for n := range 1100 {
			v.Shares = append(v.Shares, ipvs.Share{Address: destination(n, 1).Addr})
		}
		verdicts = append(verdicts, v)
	}

	reports := Reports(1, verdicts)
	for i, r := range reports {
		if r.Continues {
			t.Errorf("report %d continues a verdict that would fit into one", i)
		}
	}
	if len(reports) != 4 {
		t.Errorf("%d reports, want 4", len(reports))
	}
}
