package command

import "testing"

func TestPublicNamesAreNotMasked(t *testing.T) {
	c, _ := newClient(t, func(c *Checker) {
		c.commands["up"] = []string{"/bin/sh", "-c", `echo "Failed to $1 $2.service: $3"; exit 1`, "sh", "start", "dnsmasq", "hunter2"}
	})
	c.Names = func() []string { return []string{"dnsmasq.service"} }
	const want = `exit status 1: "Failed to start dnsmasq.service: ***"`
	if err := c.Tell(t.Context(), "up", nil, nil); err == nil || err.Error() != want {
		t.Errorf("%v, want %s", err, want)
	}
}
