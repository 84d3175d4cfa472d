package replica_test

import (
	"net/netip"
	"os/exec"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/agent/replica/nodetest"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestKernelVIPIsNoDirector(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	testenv.Program(t, "ip")
	testenv.Isolate(t)
	if out, err := exec.Command("sh", "-ec", "ip link set lo up; ip address add 10.8.0.11/24 dev lo").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	node := nodetest.New(nil)
	node.SetAddresses("10.9.0.11:7400", "10.9.0.12:7400", "10.9.0.13:7400")
	node.Elect("d1", "d1")
	table, err := replacing(t, `{service: "tcp://10.8.0.100:443"}`).Replace.Table() // on lo, the whole subnet is local
	if err != nil {
		t.Fatal(err)
	}
	for a, want := range map[string]bool{"10.9.0.12": true, "10.8.0.11": true, "10.8.0.100": false} {
		if got := node.Replica.DirectorTest(table)(netip.MustParseAddr(a)); got != want {
			t.Errorf("%s is a director: %t", a, got)
		}
	}
}
