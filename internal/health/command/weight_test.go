package command

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestAbsoluteWeights(t *testing.T) {
	for output, want := range map[string]string{
		"":              "100 0",
		"OK\nweight=7":  "100 0",
		"weight=47\nOK": "100 47",
		"weight=65535":  "100 65535",
		"weight=30%":    "30 0",
		"weight=0":      "fails: the command set weight=0",
		"weight=65536":  "no result: the command wrote",
		"weight=-1":     "no result: the command wrote",
		"weight=1.5":    "no result: the command wrote",
		"weight=":       "no result: the command wrote",
		"weight=101%":   "no result: the command wrote",
	} {
		share, weight, err := outcome{Output: output}.weight()
		got := fmt.Sprint(share, weight)
		if _, onHost := errors.AsType[hostError](err); onHost {
			got = "no result: " + err.Error()
		} else if err != nil {
			got = "fails: " + err.Error()
		}

		if got != want && (err == nil || !strings.HasPrefix(got, want)) {
			t.Errorf("%q: %s, want %s", output, got, want)
		}
	}

	if _, err := (outcome{Output: "weight=47"}).share(); err == nil || !strings.Contains(err.Error(), "absolute_weight") {
		t.Errorf("without the key: %v", err)
	}
}
