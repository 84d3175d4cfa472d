package e2e_test

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

const (
	cloudVIP     = "192.0.2.7"
	cloudGateway = "10.7.0.1"
)

// provider is the command of a fake cloud: provider DIRECTORY ROUTER ADDRESS VERB. An address is attached to the host
// that the router sends it to. Files in the directory cause trouble.
const provider = `cd "$1" || exit 2
if [ -e outage ]; then echo "$IPVS_HA_NODE" >>unanswered; echo "503 service unavailable"; exit 2; fi
case $4 in
attach)
	echo "$IPVS_HA_NODE $IPVS_HA_TERM" >>requests
	if [ -e "denied-$IPVS_HA_NODE" ]; then echo "403 access denied"; exit 1; fi
	[ -e queued ] || ip -n "$2" route replace "$IPVS_HA_VIP" via "$3" ;;
verify)
	route=$(ip -n "$2" route show "$IPVS_HA_VIP") || exit 2
	case $route in *"via $3 "*) exit 0 ;; *) exit 1 ;; esac ;;
esac
`

// addCloud builds a network without a layer 2. Each host has one /32 address and its own link to a router, which is also
// the client. The router never asks for a VIP by ARP, and answers only for its own address.
func (l *lab) addCloud(attach string) {
	l.t.Helper()
	l.router, l.inCloud = l.prefix+"r", true
	l.namespace(l.router)
	l.net().Sysctl(l.router, "net.ipv4.ip_forward=1")
	script := l.write("provider", provider)
	for i, name := range l.names {
		n := l.newNode(name, fmt.Sprintf("10.9.0.%d", 11+i), l.prefix+name)
		l.nodes = append(l.nodes, n)
		l.namespace(n.ns)
		l.runIn(l.router, "ip", "link", "add", name, "up", "type", "veth", "peer", "name", "eth0", "netns", n.ns)
		l.net().Address(l.router, name, cloudGateway+"/32")
		l.runIn(n.ns, "ip", "link", "set", "eth0", "up")
		l.net().Address(n.ns, "eth0", n.address+"/32")
		l.runIn(l.router, "ip", "route", "add", n.address, "dev", name)
		l.runIn(n.ns, "ip", "route", "add", cloudGateway, "dev", "eth0")
		l.defaultRoutes(n.ns, cloudGateway)
		command := fmt.Sprintf("/bin/sh, %s, %s, %s, %s", script, l.dir, l.router, n.address)
		n.keys["vip.attach"] = fmt.Sprintf("{run: [%s, attach], verify: [%[1]s, verify]%[2]s}", command, attach)
	}
}

// startInCloud returns the director that serves cloudVIP, and the standbys.
func (l *lab) startInCloud() (owner *node, standbys []*node) {
	l.t.Helper()
	l.startAll()
	for _, n := range l.nodes {
		n.checker()
	}
	for _, n := range l.nodes {
		l.awaitEligible(n, "")
	}
	if out := l.awaitLeader().mustApply(tableOfVIPs(cloudVIP), "apply", "-f", "-"); strings.Contains(out, "warning") {
		l.t.Errorf("a cloud's address looks like a mistake:\n%s", out)
	}
	owner = l.awaitAttached(nil)
	return owner, l.others(owner)
}

// awaitAttached waits until a director other than not is active, has the address from the provider, and answers on it.
func (l *lab) awaitAttached(not *node) (owner *node) {
	l.t.Helper()
	l.await("active director with the address", func() error {
		if owner = l.attachedTo(); owner == nil || owner == not {
			return errors.New("the provider has not moved it")
		}
		code := owner.active()
		return unless(code == http.StatusOK, "/active on %s answers %d", owner.name, code)
	})
	l.awaitEcho(l.router, cloudVIP)
	return owner
}

func (l *lab) attachedTo() *node {
	route := l.runIn(l.router, "ip", "route", "show", cloudVIP)
	for _, n := range l.nodes {
		if strings.Contains(route, "via "+n.address+" ") {
			return n
		}
	}
	return nil
}

// complete carries out a request of n that the provider has accepted earlier.
func (l *lab) complete(n *node) {
	l.runIn(l.router, "ip", "route", "replace", cloudVIP, "via", n.address)
}

// trouble creates one of the provider's files.
func (l *lab) trouble(name string) (mend func()) {
	path := l.write(name, "")
	return func() {
		must(l.t, os.Remove(path))
	}
}

// record returns what the provider has written to one of its files.
func (l *lab) record(name string) string {
	text, _ := os.ReadFile(filepath.Join(l.dir, name)) // missing before the first line
	return string(text)
}

// active returns the status code of /active, or 0 without an answer.
func (n *node) active() int {
	answer, err := n.get("/active")
	if err != nil {
		return 0
	}
	defer answer.Body.Close()
	return answer.StatusCode
}

// checkSlowTransfer moves the VIP while the provider takes its time.
func (l *lab) checkSlowTransfer(from, to *node) {
	l.t.Helper()
	mend := l.trouble("queued")
	before := strings.Count(l.record("requests"), to.name)
	var out strings.Builder
	transfer := exec.CommandContext(l.t.Context(), os.Getenv("IPVS_HA_BIN"), "transfer", to.name, "--timeout", "2m", "--api", "unix://"+from.socket)
	transfer.Stdout, transfer.Stderr = &out, &out
	ended := make(chan error, 1)
	go func() { ended <- transfer.Run() }()
	from.awaitStatus("on " + to.name + ", vip " + cloudVIP + ": attaching")
	l.await("a repeated request", func() error { // 5 s after the first, which is longer than transfer waits on other networks
		for _, n := range l.nodes {
			if code := n.active(); code != http.StatusServiceUnavailable {
				l.t.Fatalf("/active on %s answers %d before the address has arrived", n.name, code)
			}
		}
		requests := l.record("requests")
		return unless(strings.Count(requests, to.name) >= before+2, "%s", requests)
	})
	select {
	case err := <-ended:
		l.t.Fatalf("transfer has not waited for the provider: %v: %s", err, &out)
	default:
	}
	mend()
	l.complete(to)
	if err := <-ended; err != nil || !strings.Contains(out.String(), to.name+" serves, after") || to.active() != http.StatusOK {
		l.t.Fatalf("transfer: %v: %s; /active answers %d", err, &out, to.active())
	}
	l.awaitEcho(l.router, cloudVIP)
}

// TestCloudMoves uses the default timeout: a slow transfer, a late request, and the loss of the owner.
func TestCloudMoves(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	c := newLab(t, threeNodes, inCloud(""))
	former, standbys := c.startInCloud()
	former.awaitNoFault()

	// A provider may answer ARP for just the addresses that it has handed out.
	c.net().Address(c.router, "lo", "192.0.2.8/32")
	if out, _ := former.haInput(tableOfVIPs(cloudVIP, "192.0.2.8"), "plan", "-f", "-"); !strings.Contains(out, "in a cloud") || strings.Contains(out, "another host") {
		t.Errorf("the provider's answer counts as another host's:\n%s", out)
	}

	owner := standbys[0]
	c.checkSlowTransfer(former, owner)

	late := time.Now()
	c.complete(former)
	if now := c.awaitAttached(former); now != owner {
		t.Errorf("a late request has moved the VIP from %s to %s", owner.name, now.name)
	}
	took := time.Since(late)
	if t.Logf("a late request was repaired after %v", took); took > 10*time.Second {
		t.Error("that is more than 10 s")
	}

	owner.kill(syscall.SIGKILL)
	c.awaitAttached(owner)
}

// TestCloudRefuses has a director whose requests fail, and then an API that answers nobody.
func TestCloudRefuses(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	const timeout = 4 * time.Second
	c := newLab(t, threeNodes, inCloud(", timeout: "+timeout.String()))
	first, standbys := c.startInCloud()
	denied := standbys[0]
	c.trouble("denied-" + denied.name)
	first.says(1, denied.name+` could not attach the VIPs (attaching: vip.attach.run: exit status 1: "403 access denied")`, "transfer", denied.name, "--timeout", "1m")
	owner := c.awaitAttached(denied)
	c.awaitEligible(denied, "was not attached within 4s")
	for _, n := range c.others(denied) {
		c.awaitEligible(n, "") // so that the outage could move the VIP
	}

	requests := c.record("requests")
	mend := c.trouble("outage")
	c.await("unanswered questions for longer than the timeout", func() error {
		if code := owner.active(); code != http.StatusOK {
			t.Fatalf("/active on %s answers %d during an outage of the API", owner.name, code)
		}
		unanswered := c.record("unanswered")
		return unless(strings.Count(unanswered, owner.name) >= 3, "%s", unanswered)
	})
	owner.says(0, `cannot ask the provider: vip.attach.verify: exit status 2: "503 service unavailable"`, "status")
	mend()
	if now := c.awaitAttached(nil); now != owner || c.record("requests") != requests {
		t.Errorf("the outage has moved the VIP from %s to %s, or caused requests:\n%s", owner.name, now.name, c.record("requests"))
	}
}

// TestCloudFailsEverywhere lets each director try once. The last one stays, and succeeds after the repair.
func TestCloudFailsEverywhere(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	c := newLab(t, threeNodes, inCloud(", timeout: 2s"))
	c.startInCloud()
	var mends []func()
	for _, n := range c.nodes {
		mends = append(mends, c.trouble("denied-"+n.name))
	}
	c.runIn(c.router, "ip", "route", "del", cloudVIP)
	for _, n := range c.nodes {
		c.awaitEligible(n, "not attached within 2s")
	}
	last := c.awaitLeader()
	before := c.record("requests")
	c.await("another request", func() error {
		return unless(c.record("requests") != before, "%s", before)
	})
	for _, mend := range mends {
		mend()
	}
	if owner := c.awaitAttached(nil); owner != last {
		t.Errorf("the role has moved on from %s to %s:\n%s", last.name, owner.name, c.record("requests"))
	}
}

// TestCloudPair moves the VIP by hand, through a split, and then to a half that serves alone.
func TestCloudPair(t *testing.T) {
	testenv.Need(t, testenv.Netns)
	t.Parallel()
	c := newLab(t, barePair, inCloud(""))
	a, standbys := c.startInCloud()
	b := standbys[0]
	for _, n := range c.nodes {
		c.await("rules of a pair on "+n.name, n.paired)
	}
	c.checkSlowTransfer(a, b)
	c.awaitEligible(a, "")
	a.awaitCheck()

	c.runIn(c.router, "nft", "table ip wall { chain forward { type filter hook forward priority 0; policy drop; }; }")
	c.awaitAttached(b) // both serve, and take the address from each other
	c.runIn(c.router, "nft", "delete table ip wall")
	a.awaitCheck()
	b.awaitCheck()
	b = c.awaitAttached(nil)
	a = c.others(b)[0]
	c.awaitEligible(a, "")

	c.trouble("queued")
	b.kill(syscall.SIGKILL)
	a.awaitStatus("on " + a.name + ", vip " + cloudVIP + ": attaching")
	if code := a.active(); code != http.StatusServiceUnavailable {
		t.Errorf("/active answers %d before the address has arrived", code)
	}
	c.complete(a)
	c.awaitAttached(b)
	a.awaitStatus(a.name + " serves alone")
}
