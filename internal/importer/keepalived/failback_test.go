package keepalived

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

func TestPreemption(t *testing.T) {
	const offer = "add failback: 30s"
	key := regexp.MustCompile(`failback: (\w+)`)
	for _, c := range []struct{ instances, want, note string }{
		{"", "", offer},
		{"nopreempt", "", ""},
		{"preempt", "1s", ""},
		{"preempt;nopreempt", "", ""},
		{"nopreempt;preempt", "1s", ""},
		{"preempt_delay 90", "1m30s", ""},
		{"preempt_delay soon", "", offer},
		{"nopreempt;preempt_delay 90", "", "because of nopreempt"},
		{"state MASTER;preempt_delay 90", "1s", "starts as MASTER"},
		{"state MASTER;preempt_delay 90;authentication {;auth_type AH;}", "1m30s", ""},
		{"state MASTER;nopreempt", "", offer},
		{"state MASTER;nopreempt;strict_mode", "", ""},
		{"state BACKUP;priority 255;nopreempt", "", offer},
		{"priority 255;preempt_delay 90", "1s", "starts as MASTER"},
		{"strict_mode;preempt_delay 90", "1s", "strict mode"},
		{"preempt_delay 5|preempt_delay 9|preempt", "9s", ""},
		{"nopreempt|preempt", "1s", "another instance preempts"},
	} {
		var conf, notes strings.Builder
		for n, lines := range strings.Split(c.instances, "|") {
			fmt.Fprintf(&conf, "vrrp_instance i%d {\nvirtual_router_id %[1]d\nvirtual_ipaddress {\n10.9.0.%[1]d\n}\n%s\n}\n", n+1, strings.ReplaceAll(lines, ";", "\n"))
		}
		im, err := Read([]byte(conf.String()), "k.conf", Options{})
		if err != nil {
			t.Fatal(err)
		}
		for _, n := range im.Notes {
			fmt.Fprintln(&notes, n.Reason)
		}
		for _, n := range im.Nodes {
			got, want := "", c.want
			if m := key.FindStringSubmatch(n.YAML); m != nil {
				got = m[1]
			}
			if strings.Contains(n.YAML, "role: witness") {
				want = ""
			}
			if got != want {
				t.Errorf("%s: %s has failback %q, want %q", c.instances, n.Title, got, want)
			}
		}
		if text := notes.String(); !strings.Contains(text, c.note) || strings.Contains(text, offer) != (c.note == offer) {
			t.Errorf("%s: want a note with %q, got\n%s", c.instances, c.note, text)
		}
	}
}

// TestPreferencesKeepTheOrder: if two priorities get one preference, the notes of both say so.
func TestPreferencesKeepTheOrder(t *testing.T) {
	for low := int64(1); low < ownerPriority; low++ {
		a, b := preference(low), preference(low+1)
		if a > b || a < 0 || b > 100 || a == b && (low%10 == 0 || low%10 == 9) {
			t.Errorf("the priorities %d and %d become %d and %d", low, low+1, a, b)
		}
		for _, priority := range []int64{low, low + 1} {
			c := &converter{notes: &notes{}}
			c.notePreference(line{}, "priority", priority)
			if text := c.notes.list[0].Reason; a == b && !strings.Contains(text, "share a number") {
				t.Errorf("priority %d: %s", priority, text)
			}
		}
	}
	if preference(100) != defaultPreference {
		t.Errorf("priority 100 becomes %d", preference(100))
	}
}
