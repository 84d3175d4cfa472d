package random

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/lab/systemd"
)

// object is a mapping in a configuration or a table.
type object = map[string]any

// host is a machine with an agent.
type host struct {
	demoted bool // one of its primary checks has ceased to pass

	name    string
	number  int // the last byte of its addresses
	witness bool
	spared  bool // its agent runs to the end
	old     bool // it has the previous release
	dir     string
	config  object
	boots   int

	ns       string           // its name in the lab; empty: the power is off
	agent    *lab.Process     // nil: not started
	checker  *lab.Process     // nil: not needed
	turns    []*lab.Process   // they end with the power
	manager  *systemd.Manager // nil: not needed
	listener io.Closer        // the program, unless it is a service

	condition
}

func (h *host) String() string          { return h.name }
func (h *host) file(name string) string { return filepath.Join(h.dir, name) }
func (h *host) socket() string          { return h.file("run/api.sock") }

// section returns a mapping of the configuration, which it creates if necessary.
func (h *host) section(key string) object {
	if h.config[key] == nil {
		h.config[key] = object{}
	}
	return h.config[key].(object)
}

func (h *host) track(entry object) {
	entries, _ := h.config["track"].([]object)
	h.config["track"] = append(entries, entry)
}

// command returns ipvs-ha with an environment that leads only to this host's agent.
func (h *host) command(ctx context.Context, args ...string) *exec.Cmd {
	program := os.Getenv("IPVS_HA_BIN")
	if h.old {
		program = os.Getenv("IPVS_HA_OLD_BIN")
	}

	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + h.dir, "IPVS_HA_API=unix://" + h.socket(), h.systemd().BusVariable()}
	return cmd
}

// ask runs a command of the API. It returns the output and the exit status, which is -1 if the command did not end.
func (h *host) ask(args ...string) (string, int) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cmd := h.command(ctx, args...)
	out, _ := cmd.CombinedOutput()
	return string(out), cmd.ProcessState.ExitCode()
}

// operate is ask with a line in the trace.
func (r *run) operate(h *host, args ...string) (string, int) {
	r.publish()
	out, status := h.ask(args...)
	r.note("%s$ ipvs-ha %s: status %d: %.200s", h, strings.Join(args, " "), status, strings.Join(strings.Fields(out), " "))
	return out, status
}

// insist repeats a command on changing members until it has been committed, and returns its output.
func (r *run) insist(args ...string) (out string) {
	r.await("ipvs-ha "+strings.Join(args, " ")+" succeeds", time.Second, func() bool {
		var status int
		out, status = r.operate(r.pick(r.where((*host).answers)), args...)
		return status == 0 || status == 4
	})
	return out
}

// spawn starts a command that takes the host's configuration. Its output goes to a log that is named after it.
func (r *run) spawn(h *host, command string, args ...string) *lab.Process {
	cmd := h.command(context.Background(), append([]string{command, "--config", h.file("config.yaml")}, args...)...)
	if r.has("own-clocks") {
		r.giveClocks(h, cmd)
	}
	return r.network.Start(h.ns, cmd, h.file(command+".log"))
}

// giveClocks makes a command see a boot id and a time since boot that differ between hosts, and between their boots.
// The wall clock has no namespace.
func (r *run) giveClocks(h *host, cmd *exec.Cmd) {
	id := h.file("run/boot_id")
	if !exists(id) {
		r.write(id, fmt.Sprintf("%08x-0000-4000-8000-%012x\n", h.number, h.boots))
	}
	offset := fmt.Sprint(5 * r.source(fmt.Sprint("clock ", h, h.boots)).IntN(1000))
	wrapper := exec.Command("unshare", "--mount", "--time", "--boottime", offset, "--monotonic", offset,
		"sh", "-c", `mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`, id)
	cmd.Path, cmd.Args = wrapper.Path, append(wrapper.Args, cmd.Args...)
}

func (r *run) write(file, text string) { r.must(os.WriteFile(file, []byte(text), 0o600)) }

func (r *run) writeJSON(file string, value any) {
	text, err := json.Marshal(value)
	r.must(err)
	r.write(file+".new", string(text))
	r.must(os.Rename(file+".new", file))
}

// addHost creates a host whose power is off.
func (r *run) addHost(name string) *host {
	h := &host{name: name, number: 11 + len(r.hosts), witness: name[0] == 'w', dir: filepath.Join(r.dir, name)}
	r.must(os.Mkdir(h.dir, 0o700))
	r.addDisk(h)
	r.write(h.file("secret"), r.secret)
	r.hosts = append(r.hosts, h)
	r.t.Cleanup(func() { h.end() })
	return h
}

func (r *run) newSecret() string {
	return fmt.Sprintf("secret-%016x%016x\n", r.rand.Uint64(), r.rand.Uint64())
}

// boot switches a host on, with an empty kernel. It does not start the agent.
func (r *run) boot(h *host) {
	r.note("boot %s", h)
	if h.boots > 0 && r.has("own-clocks") {
		time.Sleep(time.Second) // the history takes a quicker reboot for a clock that was set back
	}
	h.boots++
	h.ns, h.cold = r.newMachine(h.name, h.number), true
	if r.clusterNetwork {
		r.network.Link("eth1", h.ns, "eth1", nil, r.clusterAddress(h)+"/24")
	}
	if hasGateway(r) {
		r.route(h.ns, netlink.RouteAdd, &netlink.Route{Gw: net.ParseIP(frontAddress(gatewayNumber))})
	}
	r.doubtFailedStart(h)
	r.must(os.RemoveAll(h.file("run")))
	r.must(os.Mkdir(h.file("run"), 0o700))
	r.writeJSON(h.file("config.yaml"), h.config)
	if h.witness {
		return
	}
	if r.has("snat") {
		r.network.Sysctl(h.ns, "net.ipv4.ip_forward=1")
	}
	if needsSystemd(r) {
		r.startSystemd(h)
	}
	r.startProgram(h)
	for _, p := range r.probes {
		p.Watch(h.name, h.ns, "eth0")
	}
	if r.needsChecker {
		h.checker = r.spawn(h, "checker")
	}
}

func (r *run) powerOff(h *host) {
	r.note("power off %s", h)
	if h.agent != nil {
		_ = h.agent.Process.Signal(syscall.SIGSTOP) // it must not see its links go
	}
	if h.manager != nil { // before another director can miss the host
		h.manager.Kill()
	}
	r.network.RemoveHost(h.ns)
	h.end()
}

func (h *host) end() {
	for _, p := range append([]*lab.Process{h.agent, h.checker}, h.turns...) {
		if p != nil {
			p.Kill()
		}
	}
	if h.listener != nil {
		h.listener.Close()
	}
	h.ns = ""
	h.agent, h.checker, h.turns, h.manager, h.listener = nil, nil, nil, nil, nil
	h.programUp, h.paused, h.unplugged, h.checkerStopped, h.extraCopy = false, false, false, false, false
}

// start starts the agent, after the host if necessary.
func (r *run) start(h *host) {
	if h.frontLost { // an agent need not miss a path that it has not seen work
		r.note("%s is back in the clients' network", h)
		h.frontLost = false
		r.program()
	}
	if h.ns == "" {
		r.boot(h)
	}
	r.note("start %s", h)
	r.doubtFailedStart(h)
	r.writeJSON(h.file("config.yaml"), h.config)
	h.agent, h.settled = r.spawn(h, "agent"), false
	r.doubtLoans()
	// Each boot gives eth1 another hardware address, and an agent that may be a copy gives up its peer's vote.
	if peer := r.peer(h); peer != nil && r.clusterNetwork && h.boots > 1 {
		peer.lent = min(peer.lent, perhaps)
	}
}

// stop ends the agent with SIGTERM or SIGKILL.
func (r *run) stop(h *host, signal syscall.Signal) {
	calm, began := r.calm, time.Now()
	r.note("%s: %s", h, signal)
	agent := h.agent
	h.agent, h.paused = nil, false
	_ = agent.Process.Signal(signal)
	_ = agent.Process.Signal(syscall.SIGCONT)
	r.await("the agent of "+h.name+" ends", 20*time.Millisecond, agent.Ended)
	// The status is -1 if the signal came before the program could handle it.
	if status := agent.ProcessState.ExitCode(); signal == syscall.SIGTERM && status > 0 && h.standing == member {
		r.failGravely("%s has stopped with status %d", h, status)
	}
	if signal == syscall.SIGTERM {
		r.lend(h, began, calm && !r.watch.stopped())
	}
}

// release does what the systemd unit does after the agent has ended.
func (r *run) release(h *host, args ...string) {
	r.note("release %s %v", h, args)
	r.await("release ends on "+h.name, 20*time.Millisecond, r.spawn(h, "release", args...).Ended)
}

func (r *run) pause(h *host, paused bool) {
	r.note("%s paused: %t", h, paused)
	signal := syscall.SIGCONT
	if h.paused = paused; paused {
		signal = syscall.SIGSTOP
	}
	r.must(h.agent.Process.Signal(signal))
}

func (r *run) wipe(h *host) {
	r.note("delete the data directory of %s", h)
	r.must(os.RemoveAll(h.data()))
	if h.standing != stranger { // its own directory was put aside
		r.loseRecord(h)
	}
}
