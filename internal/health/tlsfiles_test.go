package health

import (
	"crypto/tls"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// withMarks joins files as cat does, each behind a byte order mark.
func withMarks(t *testing.T, paths ...string) string {
	t.Helper()
	var joined string
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		joined += "\ufeff" + string(text)
	}

	path := filepath.Join(t.TempDir(), "joined.pem")
	if err := os.WriteFile(path, []byte(joined), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTLSFilesWithByteOrderMarks(t *testing.T) {
	first, firstFiles := certificate(t, time.Now().Add(time.Hour))
	second, secondFiles := certificate(t, time.Now().Add(time.Hour))
	p := run(t, Config{
		CAs:          map[string]string{"both": withMarks(t, firstFiles.Certificate, secondFiles.Certificate)},
		Certificates: map[string]Certificate{"own": {withMarks(t, firstFiles.Certificate), withMarks(t, firstFiles.Key)}},
	})
	check := ipvs.Check{Name: "tls", TLS: &ipvs.TLSCheck{Verify: true, CA: "both", Cert: "own"}, Interval: short, Timeout: ipvs.Duration(10 * time.Second), Rise: 1, Fall: 1}

	var targets []Target
	for _, own := range []tls.Certificate{first, second} {
		config := &tls.Config{Certificates: []tls.Certificate{own}, ClientAuth: tls.RequireAnyClientCert, MaxVersion: tls.VersionTLS12}
		targets = append(targets, TargetOf(check, ipvs.ServiceKey{}, serveTLS(t, config, stall)))
	}
	p.Set(Work{Checks: ipvs.Checks{check}, Targets: targets})
	await(t, p, func(r []Result) bool { return len(r) == 2 && r[0].Passing && r[1].Passing })
}
