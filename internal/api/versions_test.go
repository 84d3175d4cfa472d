package api

import "testing"

func TestMixedVersions(t *testing.T) {
	members := []Member{{Name: "d1", Version: "0.9.0"}, {Name: "d2", Version: "0.9.0"}, {Name: "unheard"}}
	if faults := MixedVersions(members); faults != nil {
		t.Errorf("one version gives %v", faults)
	}

	const want = "the versions differ: 0.8.0 on d3; 0.9.0 on d1, d2"
	faults := MixedVersions(append(members, Member{Name: "d3", Version: "0.8.0"}))
	if len(faults) != 1 || faults[0].Message != want || faults[0].Severity != Note {
		t.Errorf("two versions give %+v, want a note that says %q", faults, want)
	}
}
