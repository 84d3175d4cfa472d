package e2e_test

import "testing"

func TestOracleTrack(t *testing.T) {
	alongside(t)
	o := newOracle(t, "vrrp_script s {\nscript /run/check\n}\n"+oracleInstance("track_script {\ns\n}"))
	for _, h := range o.all() {
		h.write("/run/check", "#!/bin/sh\n! test -e /run/off\n")
	}
	o.start()
	o.on(0, "touch /run/off")
	o.awaitOwner(1)
}
