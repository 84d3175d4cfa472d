package nodeaddr

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
)

func TestSplitName(t *testing.T) {
	for text, want := range map[string]string{
		"lb1": "lb1 7400", "LB1.example.com.": "LB1.example.com. 7400", "lb_1:7500": "lb_1 7500", "1a.dc2": "1a.dc2 7400",
		"10-9-0-11.nodes.example": "10-9-0-11.nodes.example 7400",
	} {
		if name, port, ok := SplitName(text, 7400); !ok || fmt.Sprint(name, " ", port) != want {
			t.Errorf("%q: %q, %d, %t", text, name, port, ok)
		}
	}
	for _, text := range []string{
		"", ".", "10.9.0.11", "10.9.0.11:7400", "10.9.0.300", "10.9.0", "10.9.0.1l", "7400", "0x7f000001", "fd00::1", "fd00:1", "[::1]:7400",
		"lb1:", "lb1:0", "lb1:70000", "-lb", "lb-", "a..b", "lb1,lb2", "lb 1", "lb1\n", "lb1/24", "$(id)", "l\u212a", strings.Repeat("a", 64),
	} {
		if _, _, ok := SplitName(text, 7400); ok != (text == "fd00:1") { // that is a name and a port
			t.Errorf("%q: %t", text, ok)
		}
	}
}

func TestReachable(t *testing.T) {
	var found []netip.Addr
	for text := range strings.FieldsSeq("0.0.0.0 10.9.0.12 127.0.1.1 224.0.0.1 2001:db8::12 fe80::1") {
		found = append(found, netip.MustParseAddr(text))
	}
	for own, want := range map[string]string{"10.9.0.11": "[10.9.0.12]", "2001:db8::11": "[2001:db8::12]", "127.0.0.1": "[10.9.0.12 127.0.1.1]"} {
		if got := fmt.Sprint(Reachable(found, netip.MustParseAddr(own))); got != want {
			t.Errorf("from %s: %s, want %s", own, got, want)
		}
	}
}
