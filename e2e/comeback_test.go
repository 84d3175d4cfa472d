package e2e_test

import (
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/api/apiclient"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

func TestWipedNodeComesBack(t *testing.T) {
	// In make test-all, cluster.TestWipedNode and TestForeignServiceIsReported cover this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	t.Parallel()
	l, leader := startSmall(t)
	leader.mustHA("service", "add", "fwmark://7", "--scheduler", "rr")
	n := l.others(leader)[0]
	n.awaitKernel(smallTableSaved + "-A -f 7 -s rr\n")
	n.kill(syscall.SIGKILL)
	n.wipe()
	leader.awaitAbsenceOf(n)
	leader.mustHA("destination", "set", "tcp://10.9.0.100:80", "10.9.0.22:80", "--weight", "5")
	leader.mustHA("service", "delete", "fwmark://7")
	n.start()
	// It leaves services that are no longer in its record alone, and reports them.
	n.awaitKernel(strings.Replace(smallTableSaved, "-w 2", "-w 5", 1) + "-A -f 7 -s rr\n")
	l.await("foreign service in status", func() error {
		out := leader.mustHA("status")
		return unless(strings.Contains(out, "fwmark://7"), "%s", out)
	})
	l.awaitVoters(leader, "d1", "d2", "d3")
	l.awaitRoles()
}

// TestWipedMajorityFoundsNoSecondCluster wipes two of three nodes. As long as the third one is
// reachable, they must not bootstrap a new cluster.
func TestWipedMajorityFoundsNoSecondCluster(t *testing.T) {
	// In make test-all, cluster.TestWipedMajorityDoesNotBootstrap covers this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	l, leader := startSmall(t)
	wiped := l.others(leader)
	for _, n := range wiped {
		n.kill(syscall.SIGKILL)
		n.wipe()
	}
	for _, n := range wiped {
		n.start()
	}
	noLeader := func() error {
		for _, n := range wiped {
			s, err := n.status()
			if err != nil {
				return err
			}
			if s.Leader != "" {
				t.Fatalf("%s has a leader, %s: a second cluster was founded", n.name, s.Leader)
			}
			if !strings.Contains(fmt.Sprint(s.Nodes), "knows a leader") {
				return fmt.Errorf("%s does not say that it waits for the leader: %+v", n.name, s)
			}
		}
		return nil
	}
	l.await("word of what they wait for", noLeader)
	// Check again after several times the duration of a bootstrap.
	for end := time.Now().Add(5 * time.Second); time.Now().Before(end); {
		must(t, noLeader())
	}
	if got := leader.ipvsadm("-Sn"); got != smallTableSaved {
		t.Errorf("the survivor's kernel changed:\n%s", got)
	}
}

func TestRemovedNodeComesBackOnlyAsANewOne(t *testing.T) {
	// In make test-all, cluster.TestRemovedWhileOn covers this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	t.Parallel()
	l, leader := startSmall(t)
	n := l.others(leader)[0]
	l.others(leader)[1].mustHA("members", "remove", n.name)
	_ = n.awaitExit() // it is told that it was removed
	l.awaitVoters(leader, l.others(n)[0].name, l.others(n)[1].name)
	n.start()
	if err := n.awaitExit(); err == nil {
		t.Error("a removed node starts again with its old identity")
	}
	n.wipe()
	n.start()
	l.awaitVoters(leader, "d1", "d2", "d3")
	n.awaitKernel(smallTableSaved)
	n.awaitDaemons("backup")
}

func TestAddressChangesWithoutCeremony(t *testing.T) {
	// In make test-all, cluster.TestAddressChange covers this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	t.Parallel()
	l := newLab(t, threeNodes)
	l.startAll()
	leader := l.awaitLeader()
	n := l.others(leader)[0]
	n.kill(syscall.SIGTERM)
	l.run("ip", "-n", n.ns, "addr", "flush", "dev", "eth0", "scope", "global")
	n.address = "10.9.0.77"
	l.run("ip", "-n", n.ns, "addr", "add", n.address+"/24", "dev", "eth0")
	n.start()
	l.await("new address in members", func() error {
		out := leader.mustHA("members")
		return unless(strings.Contains(out, "10.9.0.77"), "%s", out)
	})
	n.mustApply(smallTable, "apply", "-f", "-")
	n.awaitKernel(smallTableSaved)
	l.awaitVoters(leader, "d1", "d2", "d3")
}

// TestFarBehind stops a node for 4,000 writes. The leader's log then begins after the end of the
// node's log, so that the node needs a snapshot.
func TestFarBehind(t *testing.T) {
	// In make test-all, cluster.TestSnapshotInstall covers this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	l, leader := startSmall(t)
	n := l.others(leader)[0]
	n.awaitKernel(smallTableSaved)
	n.kill(syscall.SIGTERM)
	leader.awaitAbsenceOf(n)

	const writers, each = 20, 200 // more entries than raft keeps beside a snapshot
	var wg sync.WaitGroup
	var failed atomic.Int64
	for w := range writers {
		wg.Go(func() {
			client := apiclient.NewClient("unix://" + leader.socket)
			for i := range each {
				if err := persist(t.Context(), client, weightWrite(w, i)); err != nil {
					failed.Add(1)
					t.Log(err)
				}
			}
		})
	}
	wg.Wait()
	if failed.Load() > 0 {
		t.Fatalf("%d writes failed", failed.Load())
	}
	want := strings.Replace(smallTableSaved, "-w 2", "-w 777", 1)
	leader.mustHA("destination", "set", "tcp://10.9.0.100:80", "10.9.0.22:80", "--weight", "777", "--timeout", "60s")
	leader.mustHA("destination", "set", "tcp://10.9.0.100:80", "10.9.0.21:80", "--weight", "1", "--timeout", "60s")
	leader.awaitKernel(want)
	for _, other := range l.others(n) { // the leader may have changed
		l.await("log of "+other.name+" without its beginning", other.hasForgotten)
	}
	n.start()
	n.awaitKernel(want)
	n.awaitDaemons("backup")
	// It has not run long enough to create a snapshot itself.
	if installed, err := filepath.Glob(n.dir + "/snapshots/*/state.bin"); err != nil || len(installed) == 0 {
		t.Errorf("%s came back without a snapshot (%v)", n.name, err)
	}
}

// hasForgotten returns an error until the leader has a snapshot so recent that its log no longer
// contains the first entries of TestFarBehind.
func (n *node) hasForgotten() error {
	const begun, kept = 200, 2048
	names, err := filepath.Glob(n.dir + "/snapshots/*-*-*[0-9]") // skip an unfinished snapshot
	if err != nil {
		return err
	}
	for _, name := range names {
		var term, index, ms int
		if _, err := fmt.Sscanf(filepath.Base(name), "%d-%d-%d", &term, &index, &ms); err != nil {
			return err
		}
		if index > begun+kept {
			return nil
		}
	}
	return fmt.Errorf("snapshots: %v", names)
}

// persist retries a write with the same id until it succeeds. On an emulated kernel, this many
// writers may cost the leader its role.
func persist(ctx context.Context, client *apiclient.Client, w api.Write) error {
	w.ID = api.NewID()
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		_, err := client.Write(ctx, w)
		kind := api.KindOf(err)
		if err == nil || kind != api.NoLeader && kind != api.Unknown || ctx.Err() != nil {
			return err
		}
	}
}

// weightWrite sets a weight that depends on the writer and the number of the write.
func weightWrite(writer, turn int) api.Write {
	key := ipvs.ServiceAt(ipvs.TCP, netip.MustParseAddrPort("10.9.0.100:80"))
	return api.Write{
		Wait: api.WaitNone,
		Changes: []ipvs.Change{{Op: ipvs.SetDestination, Key: key, Destination: &ipvs.Destination{
			Addr: netip.MustParseAddrPort("10.9.0.21:80"), Forward: ipvs.DRoute, Weight: int32(1 + writer*1000 + turn),
		}}},
	}
}

// TestAcknowledgedWritesSurviveKills sends 500 writes through varying nodes while agents are
// killed, leaders first. Every kernel must have every acknowledged write.
func TestAcknowledgedWritesSurviveKills(t *testing.T) {
	// In make test-all, linearizability.TestUnderFaults and TestUpgrade cover this.
	testenv.Need(t, testenv.IPVS, testenv.Campaign, testenv.Full)
	l := newLab(t, threeNodes)
	l.startAll()
	l.awaitLeader().mustApply(smallTable, "apply", "-f", "-")

	const writes, kills = 500, 5
	acknowledged := make([]bool, writes)
	var next atomic.Int64
	var wg sync.WaitGroup
	for w := range 4 {
		wg.Go(func() {
			for {
				i := int(next.Add(1)) - 1
				if i >= writes {
					return
				}
				acknowledged[i] = l.addService(t.Context(), i, w)
			}
		})
	}
	for k := range kills {
		l.await("progress of the writes", func() error {
			done := int(next.Load())
			return unless(done >= (k+1)*writes/(kills+2), "%d writes so far", done)
		})
		victim := l.awaitLeader()
		if k%3 == 2 {
			victim = l.others(victim)[k%2]
		}
		victim.kill(syscall.SIGKILL)
		victim.start()
	}
	wg.Wait()
	l.awaitLeader()

	count := 0
	for _, ok := range acknowledged {
		if ok {
			count++
		}
	}
	t.Logf("%d of %d writes acknowledged over %d kills", count, writes, kills)
	if count < writes/2 {
		t.Errorf("only %d of %d writes were acknowledged", count, writes)
	}
	for _, n := range l.nodes {
		l.await("every acknowledged service in "+n.name+"'s kernel", func() error {
			saved := n.ipvsadm("-Sn")
			for i, ok := range acknowledged {
				if line := fmt.Sprintf("-A -f %d -s rr\n", i+1); ok && !strings.Contains(saved, line) {
					return fmt.Errorf("service %d is missing", i+1)
				}
			}
			return nil
		})
	}
}

// addService adds the service with mark i+1 through one of the nodes, and reports whether the write
// was acknowledged.
func (l *lab) addService(ctx context.Context, i, writer int) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	key := ipvs.ServiceMarked(ipvs.IPv4, uint32(i+1))
	write := api.Write{
		ID:      fmt.Sprintf("kill-test-%d", i),
		Wait:    api.WaitNone,
		Changes: []ipvs.Change{{Op: ipvs.AddService, Key: key, Service: &ipvs.Service{Key: key, Scheduler: "rr"}}},
	}
	for try := 0; ctx.Err() == nil; try++ {
		client := apiclient.NewClient("unix://" + l.nodes[(i+writer+try)%len(l.nodes)].socket)
		once, cancel := context.WithTimeout(ctx, 3*time.Second)
		_, err := client.Write(once, write) // the id makes retries harmless
		cancel()
		if err == nil {
			return true
		}
		time.Sleep(10 * time.Millisecond) // leave the processor to the election
	}
	return false
}

// awaitVoters waits until the members are exactly these nodes, and all of them are voters.
func (l *lab) awaitVoters(asked *node, names ...string) {
	l.t.Helper()
	l.await(fmt.Sprintf("voters %v", names), func() error {
		s, err := asked.status()
		if err != nil {
			return err
		}
		voters := map[string]bool{}
		for _, n := range s.Nodes {
			if n.State != api.StateUnreachable {
				voters[n.Name] = n.Voter
			}
		}
		if len(s.Nodes) != len(names) {
			return fmt.Errorf("%d nodes", len(s.Nodes))
		}
		for _, name := range names {
			if !voters[name] {
				return fmt.Errorf("%s is no voter: %v", name, voters)
			}
		}
		return nil
	})
}
