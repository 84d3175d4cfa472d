package session

import (
	"testing"
	"time"
)

func TestTimesNameTheirZone(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)
	zone, _ := at.Zone()
	if got := Zoned(at.UTC()); got != "2026-01-02 03:04:05 "+zone {
		t.Error(got)
	}
}
