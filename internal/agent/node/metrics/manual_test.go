package metrics

import (
	"bytes"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testmanual"
)

type description struct {
	help   string
	labels []string
}

// TestManualHasEveryMetric needs two sources: a scrape lacks the metrics of unused features, and the registry
// lacks those that the exporter writes itself.
func TestManualHasEveryMetric(t *testing.T) {
	sample := director(t, 1, 1)
	e := New(identity, NewRecorder(), func() Sample { return sample })
	all := registeredMetrics(t, e)
	maps.Copy(all, scrapedMetrics(t, e))

	var rows [][]string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !strings.HasPrefix(name, "ipvs_ha_") {
			continue
		}
		d := all[name]
		if own := slices.DeleteFunc(d.labels, func(l string) bool { return l == "cluster" || l == "node" }); len(own) > 0 {
			name += "{" + strings.Join(own, ",") + "}"
		}
		rows = append(rows, []string{"`" + name + "`", d.help})
	}
	testmanual.Table(t, "../../../../docs/reference/metrics.md", "metrics", []string{"metric", "meaning"}, rows)
}

func registeredMetrics(t *testing.T, e *Exporter) map[string]description {
	t.Helper()
	descs := make(chan *prometheus.Desc)
	go func() {
		defer close(descs)
		e.registry.Describe(descs)
	}()
	// A Desc shows its fields only as text.
	fields := regexp.MustCompile(`fqName: "(\w+)", help: "(.*?)", .*variableLabels: \{(.*?)\}`)
	all := map[string]description{}
	for d := range descs {
		m := fields.FindStringSubmatch(d.String())
		if m == nil {
			t.Errorf("cannot read %s", d)
			continue
		}
		all[m[1]] = description{m[2], strings.FieldsFunc(m[3], func(r rune) bool { return r == ',' })}
	}
	return all
}

func scrapedMetrics(t *testing.T, e *Exporter) map[string]description {
	t.Helper()
	outage := &api.Status{Judgement: &api.Judgement{State: api.JudgedOutage}, Faults: []api.Fault{{Severity: api.Outage}}}
	outage.Default = &api.GroupSummary{Name: api.DefaultGroup, Clients: api.ClientsNotServed}
	outage.Nodes = []api.NodeStatus{{Name: identity.Node, Measurement: &api.Measurement{Ports: []api.Port{{}}}}}
	var text bytes.Buffer
	if err := e.Write(&text, api.MetricsQuery{Status: outage}); err != nil {
		t.Fatal(err)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(&text)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]description{}
	for name, f := range families {
		d := description{help: f.GetHelp()}
		for _, l := range f.Metric[0].Label {
			d.labels = append(d.labels, l.GetName())
		}
		all[name] = d
	}
	return all
}
