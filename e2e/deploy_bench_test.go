package e2e_test

import (
	"strings"
	"testing"
	"time"
)

// BenchmarkDeploy counts the requests that fail while all servers are replaced, and prints a table for
// docs/reference/benchmarks.md.
func BenchmarkDeploy(b *testing.B) {
	timed(b)
	var f figureTable
	defer f.print(b, "the VIP")
	for _, method := range []struct {
		name    string
		replace func(b *testing.B, moves bool) (pages, downloads requestCount)
	}{
		{"keepalived, one edit", deployWithKeepalived(false)},
		{"keepalived, weight 0 first", deployWithKeepalived(true)},
		{"ipvs-ha, one edit", deployWithApply(0)},
		{"ipvs-ha, delete_delay", deployWithApply(gracePeriod)},
	} {
		for _, vip := range []string{"stays", "moves"} {
			// The name becomes part of paths in the configuration, where a comma would end them.
			b.Run(strings.ReplaceAll(method.name, ",", "")+" "+vip, func(b *testing.B) {
				slacken(b)
				pages, downloads := method.replace(b, vip == "moves")
				f.add(b, method.name, vip, "%v pages and %v downloads fail", pages, downloads)
				for _, count := range []requestCount{pages, downloads} {
					if len(count.failed) > 0 {
						b.Logf("for example: %v", count.failed[0])
					}
				}
			})
		}
	}
}

func deployWithApply(deleteDelay time.Duration) func(*testing.B, bool) (pages, downloads requestCount) {
	return func(b *testing.B, moves bool) (pages, downloads requestCount) {
		d := newDeployment(b, aPair, withVIPs, urgent)
		d.startWith(d.file(deleteDelay))
		return d.replaceAll(d.byApply(deleteDelay), func(*webServer) {
			if moves {
				d.transferVIP()
			}
		})
	}
}

// deployWithKeepalived edits the files of both directors, and reloads them. With twoEdits, an old server stays in the
// files with weight 0 for the grace period.
func deployWithKeepalived(twoEdits bool) func(*testing.B, bool) (pages, downloads requestCount) {
	return func(b *testing.B, moves bool) (pages, downloads requestCount) {
		d := newDeployment(b, keepalivedPair)
		k := d.keepalived
		k1, k2 := k.nodes[0], k.nodes[1]
		priority := k.priority(k1)
		service := func(weightless ...string) string {
			text := virtualServer(pairVIP, "rr", 1, "connect_timeout 1", append(weightless, d.serverAddresses()...)...)
			return strings.Replace(text, "weight 1", "weight 0", len(weightless))
		}
		reload := func(weightless ...string) {
			k.services = service(weightless...)
			k.reprioritise(k2, k.priority(k2))
			k.reprioritise(k1, priority)
		}
		k.services = service()
		k.start()
		return d.replaceAll(func(old, successor *webServer, meanwhile func()) {
			if twoEdits {
				reload(old.address)
				defer reload()
			} else {
				reload()
			}
			k.await("reload of k1", func() error {
				table := k1.ipvsadm("-Sn")
				return unless(strings.Contains(table, successor.address), "%s", table)
			})
			grace := time.After(gracePeriod)
			meanwhile()
			<-grace
		}, func(*webServer) {
			if moves {
				priority = k.priority(k2) / 2
				k.reprioritise(k1, priority)
				k.await("VIP on k2", func() error { return unless(k.owner() == k2, "k1 has it") })
			}
		})
	}
}
