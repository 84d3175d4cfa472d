package compat_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/ipvs-ha/ipvs-ha/internal/test/compat"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

func TestCompatFactsOfMetrics(t *testing.T) {
	testenv.Need(t, testenv.Slow)
	t.Parallel()
	n, _ := servingNode(t)
	await(t, "a scan, which counts the traffic", func() error {
		n.ok("POST /v1/reconcile")
		return n.answers("GET /metrics?scope=destination", "_total{")
	})
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(n.ok("GET /metrics")))
	must(t, err)
	facts := compat.Facts{}
	for name, family := range families {
		if !strings.HasPrefix(name, "ipvs_ha_") { // the others depend on the version of Go
			continue
		}
		facts.Add("%s: %s", name, strings.ToLower(family.GetType().String()))
		for _, m := range family.GetMetric() {
			for _, l := range m.GetLabel() {
				if slices.Contains([]string{"version", "destination"}, l.GetName()) { // their values vary
					facts.Add("%s{%s}", name, l.GetName())
				} else {
					facts.Add("%s{%s=%q}", name, l.GetName(), l.GetValue())
				}
			}
		}
	}
	facts.Check(t, "metrics.txt")
}
