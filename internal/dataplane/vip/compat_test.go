package vip

import (
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
)

func TestCompatRecordedVIPs(t *testing.T) {
	want, err := ParseAddress("192.0.2.100/32@eth0")
	if err != nil {
		t.Fatal(err)
	}
	compat.EachDataDir(t, func(t *testing.T, dir string) {
		got, warning, err := readRecord(dir)
		if warning != nil || err != nil || len(got) != 1 || !got[want] {
			t.Errorf("got %v, warning %v, error %v; want %v", got, warning, err, want)
		}
	})
}
