package e2e_test

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const redisPort, sentinelPort = ":6379", ":26379"

// askRedis sends commands on a new connection from a host, and returns the first line of each answer, or its text.
func askRedis(host, address string, commands ...string) (answers []string, err error) {
	conn, err := netlab.Dial(host, net.Dialer{Timeout: time.Second}, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(2 * time.Second))

	in := bufio.NewReader(conn)
	for _, command := range commands {
		fmt.Fprint(conn, command+"\r\n")
		line, err := in.ReadString('\n')
		if strings.HasPrefix(line, "$") && !strings.HasPrefix(line, "$-") {
			line, err = in.ReadString('\n')
		}
		if err != nil {
			return nil, err
		}
		answers = append(answers, strings.TrimSpace(line))
	}
	return answers, nil
}

// redis starts Redis on the host. Its configuration is written only at the first start, because Sentinel keeps the role there.
func (n *node) redis(kind, config string, args ...string) *netlab.Process {
	n.lab.t.Helper()
	path := n.dir + "." + kind
	if _, err := os.Stat(path); err != nil {
		must(n.lab.t, os.WriteFile(path, []byte("protected-mode no\ndir "+n.lab.dir+"\n"+config), 0o600))
	}
	cmd := exec.Command("nice", append([]string{"-n", "-10", n.lab.dir + "/redis-server", path}, args...)...)
	return n.lab.net().Start(n.ns, cmd, path+".log")
}

// TestRedisSentinel has five planned switchovers, in each of which both servers are primaries for a while. Then the
// primary loses its power, and returns while no Sentinel can demote it.
func TestRedisSentinel(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Full)
	alongside(t)
	c := newLab(t, named("db1", "db2", "w1"), owning(vipsOnly), slowly)
	primary, replica, w1 := c.nodes[0], c.nodes[1], c.nodes[2]
	programs := c.unpacked("redis-tools/usr/bin")
	must(t, os.Symlink(programs+"/redis-check-rdb", c.dir+"/redis-server")) // as in Debian's package

	servers, sentinels := map[*node]*netlab.Process{}, map[*node]*netlab.Process{}
	boot := func(n *node, config string) {
		servers[n] = n.redis("redis", "save \"\"\nrepl-diskless-sync-delay 0\ndbfilename "+n.name+".rdb\n"+config)
	}
	watch := func(n *node) {
		sentinels[n] = n.redis("sentinel", "sentinel monitor db "+primary.address+" 6379 2\n"+
			"sentinel down-after-milliseconds db 5000\nsentinel failover-timeout db 10000\n", "--sentinel")
	}
	boot(primary, "")
	boot(replica, "replicaof "+primary.address+" 6379\n")
	for _, n := range c.nodes[:2] {
		n.config += fmt.Sprintf("track: [{exec: [/bin/sh, -c, 'case $(%s/redis-cli role) in master*) ;; *) exit 1;; esac'], primary: true, timeout: 5s}]\n", programs)
		n.keys["checks.socket"] = n.dir + ".checker"
		n.configure()
		c.net().Start(n.ns, exec.Command("nice", "-n", "-10", n.binary(), "checker", "--config", n.dir+".yaml"), os.DevNull)
	}
	for _, n := range c.nodes {
		watch(n)
	}
	c.startAll()
	c.awaitLeader()
	w1.awaitAnswer(0, "", "apply", "-f", c.tableFile())

	client := c.prefix + "client"
	c.host(client, "10.9.0.60")
	var written, failed atomic.Int64
	var writing sync.WaitGroup
	t.Cleanup(writing.Wait)
	writing.Go(func() {
		for ; t.Context().Err() == nil; time.Sleep(20 * time.Millisecond) {
			if answers, err := askRedis(client, "10.9.0.100"+redisPort, "incr writes"); err == nil && answers[0][0] == ':' {
				written.Add(1)
			} else {
				failed.Add(1)
			}
		}
	})
	awaitRedis := func(n *node, port, command, want string) {
		t.Helper()
		c.await(want+" for "+command+" on "+n.name, func() error {
			answers, err := askRedis(n.ns, "127.0.0.1"+port, command)
			return unless(err == nil && strings.Contains(answers[0], want), "%q, %v", answers, err)
		})
	}
	awaitWrites := func() {
		t.Helper()
		w1.awaitAnswer(0, "\n"+primary.name+" has been serving", "status")
		before := written.Load()
		c.await("writes", func() error { return unless(written.Load() > before+20, "too few") })
	}

	for round := range 5 {
		awaitWrites()
		w1.awaitAnswer(0, "", "status", "--check")
		awaitRedis(w1, sentinelPort, "sentinel failover db", "+OK")
		began, before := time.Now(), failed.Load()
		primary, replica = replica, primary
		awaitWrites()
		t.Logf("switchover %d: %s serves after %s, and %d writes have failed", round+1, primary.name, time.Since(began).Round(100*time.Millisecond), failed.Load()-before)
	}

	// Only a Sentinel that has seen the replica in step promotes it.
	c.await("a replica that each Sentinel could promote", func() error {
		for _, n := range c.nodes {
			out := c.runIn(n.ns, programs+"/redis-cli", "-p", sentinelPort[1:], "sentinel", "replicas", "db")
			if !strings.Contains(out, "master-link-status\nok\nmaster-host\n"+primary.address) {
				return fmt.Errorf("%s: %s", n.name, out)
			}
		}
		return nil
	})
	stale := primary
	c.net().Cable(stale.ns, false)
	stale.kill(syscall.SIGKILL)
	servers[stale].Kill()
	sentinels[stale].Kill()
	began := time.Now()
	primary = replica
	awaitWrites()
	t.Logf("power cut: %s serves after %s", primary.name, time.Since(began).Round(100*time.Millisecond))

	sentinels[primary].Kill()
	sentinels[w1].Kill()
	c.net().Cable(stale.ns, true)
	boot(stale, "")
	awaitRedis(stale, redisPort, "set writes 0", "+OK")
	before := written.Load()
	stale.start()
	w1.awaitAnswer(1, "more than one director is the primary", "status", "--check")
	for _, signal := range []syscall.Signal{syscall.SIGTERM, syscall.SIGKILL} {
		primary.kill(signal)
		w1.awaitAnswer(1, "ipvs-ha transfer "+stale.name+" --force", "status", "--check")
		primary.start()
		awaitWrites()
	}
	answers, err := askRedis(stale.ns, "127.0.0.1"+redisPort, "get writes")
	must(t, err)
	if t.Logf("of %d writes since its return, %s have reached the stale primary", written.Load()-before, answers[0]); answers[0] != "0" {
		t.Fail()
	}

	watch(primary)
	watch(w1)
	w1.awaitAnswer(0, "", "status", "--check")
}
