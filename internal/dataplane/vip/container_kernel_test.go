package vip

import (
	"errors"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ipvs-ha/ipvs-ha/internal/dataplane/vip/fence"
	"github.com/ipvs-ha/ipvs-ha/internal/model/fault"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestKernelUserNamespace builds the default fence as root of an unprivileged container.
func TestKernelUserNamespace(t *testing.T) {
	const inside = "IPVS_HA_TEST_CONTAINER"
	if os.Getenv(inside) == "" {
		testenv.Need(t, testenv.Netns)
		t.Parallel()
		cmd, root := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$"), []syscall.SysProcIDMap{{Size: 1}}
		cmd.Env = append(os.Environ(), inside+"=1")
		cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWUSER | unix.CLONE_NEWNET, UidMappings: root, GidMappings: root}
		out, err := cmd.CombinedOutput()
		if _, ran := errors.AsType[*exec.ExitError](err); ran {
			t.Fatalf("%v: %s", err, out)
		} else if err != nil {
			testenv.Skip(t, "needs user namespaces: "+err.Error())
		}
		return
	}
	f, err := openFences(Auto, discard, func() {})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	err = f.BuildSlots(fence.Slots{address(vip4).Addr(): 0, address(vip6).Addr(): 0}, RealServer{})
	if err := errors.Join(err, f.PermitSlots(fence.Permit{End: time.Now().Add(time.Minute), Lasts: time.Minute}), f.Check(), f.Shut()); err != nil {
		t.Fatal(err)
	}
	if f.kind != NFT || !strings.Contains(f.reason, "user namespace") {
		t.Errorf("%s, because %s", f.kind, f.reason)
	}
	// Older kernels accept such a rule.
	if out, err := exec.Command("nft", "list", "ruleset").CombinedOutput(); err != nil || strings.Contains(string(out), "addr ip set") || strings.Contains(string(out), "addr set") {
		t.Errorf("a rule writes to packets: %v: %s", err, out)
	}
}

type refusedRelay struct {
	fakeRelay
	err error
}

func (r refusedRelay) TryRelay() error { return r.err }

func TestRefusedRelayIsANote(t *testing.T) {
	for err, cause := range map[error]string{unix.EPERM: "unprivileged container", unix.ENOENT: "nft_dup_netdev"} {
		synctest.Test(t, func(t *testing.T) {
			h := newHost()
			h.relays = refusedRelay{fakeRelay{fakeHost: h}, err}
			k, stop := h.keeper(t, t.TempDir())
			defer stop()
			synctest.Wait()
			if s := k.Status(); len(s.Warnings) > 0 {
				t.Errorf("without VIPs: %v", s.Warnings)
			}
			k.Set(addresses(vip4), k.now()+time.Minute)
			time.Sleep(time.Second)
			s := k.Status()
			if !s.Owner || s.ErrorCount > 0 || len(s.Warnings) != 1 || s.Warnings[0].Code.Rule().Severity != fault.Note || !strings.Contains(s.Warnings[0].Message, cause) {
				t.Errorf("%v: %+v", err, s)
			}
		})
	}
}
