package e2e_test

import (
	"errors"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestCloudFailbackTriesOnce has a preferred half of a pair whose requests are denied, although it can verify.
func TestCloudFailbackTriesOnce(t *testing.T) {
	testenv.Need(t, testenv.Netns, testenv.Campaign, testenv.NativeCampaign)
	t.Parallel()
	c := newLab(t, barePair, inCloud(", timeout: 2s"), withKey("cluster.failback", "1s"))
	owner, standbys := c.startInCloud()
	denied := standbys[0]
	mend := c.trouble("denied-" + denied.name)
	owner.mustHA("prefer", denied.name, "70")
	c.awaitEligible(denied, "was not attached within 2s")

	denied.kill(syscall.SIGTERM) // which makes it eligible at once
	requests := c.record("requests")
	denied.start()
	c.awaitEligible(denied, "")
	owner.awaitStatus(denied.name + " is preferred, but does not take the VIPs back: vip " + cloudVIP + ": was not attached")
	owner.awaitStatus("ipvs-ha transfer " + denied.name)
	time.Sleep(12 * time.Second) // longer than the pause after one failed failback
	if now := c.awaitAttached(nil); now != owner || c.record("requests") != requests {
		t.Fatalf("%s serves, after these requests:\n%s", now.name, c.record("requests"))
	}

	mend()
	owner.mustHA("transfer", denied.name)
	c.awaitEligible(owner, "")
	owner.mustHA("transfer", owner.name)
	c.await("a failback", func() error {
		if c.attachedTo() != denied {
			return errors.New(c.record("requests"))
		}
		return nil
	})
}
