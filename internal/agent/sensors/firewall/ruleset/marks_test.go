package ruleset

import "testing"

func TestKernelMarks(t *testing.T) {
	shell := isolate(t, "nft", "iptables-nft")
	var r MarkReader
	defer r.Close()

	rule := func(table, statement string) string {
		return "nft 'table " + table + " { chain in { type filter hook prerouting priority 0; " + statement + "; }; }'"
	}
	const mangle = "iptables-nft -t mangle -A PREROUTING -d 10.9.0.100 -j "
	for script, want := range map[string]struct{ named, possible bool }{
		"true":                                   {},
		rule("ip own", "meta mark set 7"):        {true, true},
		rule("inet own", "meta mark set 7"):      {true, true},
		rule("ip6 own", "meta mark set 7"):       {},
		rule("ip ipvs-ha", "meta mark set 7"):    {},
		rule("ip own", "meta mark set 8"):        {},
		rule("ip own", "meta mark 7 accept"):     {},
		rule("ip own", "meta mark set ct mark"):  {false, true},
		mangle + "MARK --set-mark 7":             {true, true},
		mangle + "MARK --set-mark 8":             {},
		mangle + "MARK --set-mark 0x4000/0x4000": {},
		mangle + "MARK --set-mark 4/4":           {false, true},
		mangle + "CONNMARK --restore-mark":       {false, true},

		rule("ip own", "meta mark set tcp dport map { 80 : 7 }"): {false, true},
	} {
		shell("nft flush ruleset; " + script)
		marks, err := r.Read()
		if err != nil {
			t.Fatal(err)
		}
		if named, possible := marks.Sets(7, false); named != want.named || possible != want.possible {
			t.Errorf("%s: named %t, possible %t; want %+v", script, named, possible, want)
		}
	}
}
