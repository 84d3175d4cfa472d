package random

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
)

// A view is one look at the cluster from outside.
type view struct {
	owners   []*host
	answer   string             // the host whose program has answered the client on the main VIP
	dark     []string           // the VIPs from which the client gets nothing
	partial  bool               // something that status may call an outage leaves the client served
	ownersOf map[string][]*host // by address, for groups with one owner
	answers  map[string]string  // like answer, for the same addresses
	services map[string]bool    // whether the real servers behind an address have answered; only on real IPVS
	verdicts map[*host]verdict
}

// owner returns the only owner, or nil.
func (v *view) owner() *host {
	if len(v.owners) != 1 {
		return nil
	}
	return v.owners[0]
}

// A verdict is what a member says about the cluster.
type verdict struct {
	status
	silent bool // it has not answered
	passes bool // status --check exits with 0
	outage bool // the first line says that clients get nothing
	text   string
}

// status has the fields of GET /v1/status that the rules need.
type status struct {
	Leader  string
	Faults  []faultStatus
	Nodes   []nodeStatus
	Groups  []groupStatus
	Default groupStatus `json:"default_group"`
}

type faultStatus struct {
	Code, Severity, Message string
	Nodes, Groups           []string
}

// reports reports whether h has a fault with any of the codes.
func (s status) reports(h *host, codes ...string) bool {
	return slices.ContainsFunc(s.Faults, func(f faultStatus) bool { return slices.Contains(codes, f.Code) && slices.Contains(f.Nodes, h.name) })
}

type groupStatus struct {
	Name          string
	Serving, VIPs []string
	Clients, Why  string
}

type nodeStatus struct {
	Name                     string
	Voter, Drained, Eligible bool
	Preference               int
	Pair                     pairStatus
}

type pairStatus struct {
	ChangesAlone bool `json:"changes_alone"`
	Outdated     bool
}

func (s status) node(h *host) (nodeStatus, bool) {
	i := slices.IndexFunc(s.Nodes, func(n nodeStatus) bool { return n.Name == h.name })
	if i < 0 {
		return nodeStatus{}, false
	}
	return s.Nodes[i], true
}

func (h *host) get(path string) ([]byte, error) {
	client := http.Client{Timeout: 15 * time.Second, Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", h.socket())
		},
	}}
	response, err := client.Get("http://agent" + path)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return body, err
}

func (h *host) getJSON(path string, into any) error {
	body, err := h.get(path)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// verdict asks the API, which is much cheaper than the commands.
func (h *host) verdict() (v verdict) {
	if err := h.getJSON("/v1/status", &v.status); err != nil {
		return verdict{silent: true, text: err.Error()}
	}
	v.passes = true
	for _, f := range v.Faults {
		v.passes = v.passes && f.Severity == "note"
		v.outage = v.outage || f.Severity == "outage"
		v.text += fmt.Sprintf("[%s %s: %s] ", f.Severity, f.Code, f.Message)
	}
	return v
}

var allIsWell = regexp.MustCompile(`^lab: (all is well|OK apart|\d+ faults? needs? attention|\w+ (has been serving|serves))`)

// printedVerdict asks the commands, as an operator and a monitoring system do.
func (h *host) printedVerdict() verdict {
	v := h.verdict()
	out, _ := h.ask("status")
	first, _, _ := strings.Cut(out, "\n")
	faults, exit := h.ask("status", "--check")
	v.passes, v.outage = exit == 0, v.outage && !allIsWell.MatchString(first)
	v.text = fmt.Sprintf("first line %q; --check exits with %d: %s", first, exit, faults)
	return v
}

// look returns a view, with the verdicts that ask returns.
func (r *run) look(ask func(*host) verdict) *view {
	v := &view{verdicts: map[*host]verdict{}, ownersOf: map[string][]*host{}, answers: map[string]string{}, services: map[string]bool{}}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, h := range r.where((*host).answers) {
		asking.Go(func() {
			verdict := ask(h)
			mu.Lock()
			defer mu.Unlock()
			v.verdicts[h] = verdict
		})
	}
	defer asking.Wait()
	v.owners = r.owners(mainVIP)
	for _, f := range r.features {
		if f.look != nil {
			f.look(r, v)
		}
	}
	if v.answer = r.visit(mainVIP); v.answer == "" {
		v.dark = append(v.dark, mainVIP)
	}
	return v
}

// How long the client waits.
const (
	connectTime = 500 * time.Millisecond
	answerTime  = 2 * time.Second
)

// visit returns the host whose program answers the client at a VIP, or "".
func (r *run) visit(vip string) string {
	conn, err := lab.Dial(r.client, net.Dialer{Timeout: connectTime, KeepAlive: -1}, vip+":80")
	if err != nil {
		return ""
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(answerTime))
	name, _ := io.ReadAll(conn)
	return string(name)
}

func (h *host) has(device, address string) bool {
	return slices.Contains(lab.Addresses(h.ns, device, netlink.FAMILY_V4), address)
}

// vips returns the addresses on eth0 that are not the host's own, and not in ownedVIPs or tiedVIPs.
func (h *host) vips() []string {
	return slices.DeleteFunc(lab.Addresses(h.ns, "eth0", netlink.FAMILY_V4), func(a string) bool {
		return a == frontAddress(h.number) || slices.Contains(ownedVIPs, a) || slices.Contains(tiedVIPs, a)
	})
}
