package e2e_test

import (
	"errors"
	"slices"
	"testing"

	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// TestDeployWithoutAFailedRequest replaces all servers under load: first by drains, and then only by applying files.
func TestDeployWithoutAFailedRequest(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced)
	d := newDeployment(t, aPair, withVIPs, urgent, slowly)
	d.startWith(d.file(0))
	d.mustReplaceAll("drains", d.byDrain)

	// In make test-all, TestDeletedServerLeaves has the sessions that a file with a delete_delay spares through a move.
	if testenv.Offered(testenv.Full) {
		d.mustTake(d.file(gracePeriod))
		d.mustReplaceAll("apply", d.byApply(gracePeriod))
	}
}

func (d *deployment) mustReplaceAll(how string, replace replacement) {
	pages, downloads := d.replaceAll(replace, func(leaving *webServer) {
		isDownload := func(f []string) bool { return f[2] == "ESTABLISHED" && f[5] == leaving.address+":80" }
		if !slices.ContainsFunc(d.transferVIP().listed(), isDownload) {
			d.t.Errorf("by %s: the new owner has no download from %s", how, leaving.address)
		}
	})
	d.t.Logf("by %s: %v pages and %v downloads have failed", how, pages, downloads)
	if err := errors.Join(slices.Concat(pages.failed, downloads.failed)...); err != nil {
		d.logs()
		d.t.Fatalf("by %s:\n%v", how, err)
	}
	want := "-A -t " + pairVIP + ":80 -s rr\n"
	for _, s := range d.current {
		want += "-a -t " + pairVIP + ":80 -r " + s.address + ":80 -g -w 1\n"
	}
	for _, n := range d.nodes {
		n.awaitKernel(want)
	}
}
