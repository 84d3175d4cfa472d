package cli

import (
	"strings"
	"testing"
)

func TestAnEmptyNameIsExplained(t *testing.T) {
	c := newCLI(t)
	for says, commands := range map[string][][]string{
		"the name of the member is empty": {
			{"drain", ""}, {"undrain", ""}, {"prefer", "", "5"}, {"members", "remove", ""}, {"members", "replace", ""}, {"members", "repair", "", "--from", "a"},
		},
		"the name of the token is empty": {{"token", "revoke", ""}},
		"no member has the name":         {{"drain", "/"}},
	} {
		for _, args := range commands {
			if _, errOut, code := c.run("", args...); code != exitFailed || !strings.Contains(errOut, says) {
				t.Errorf("%q: status %d, %q", args, code, errOut)
			}
		}
	}
	c.must("", "members", "remove", "..") // the fake agent has every member that reaches it
	if _, errOut, code := c.run("", "service", "show", ""); !strings.Contains(errOut, "warning: SERVICE is empty") {
		t.Errorf("service show: status %d, %q", code, errOut)
	}
	if _, errOut, _ := c.run("", "transfer", ""); !strings.Contains(errOut, "warning: NODE is empty") {
		t.Errorf("transfer: %q", errOut)
	}
}
