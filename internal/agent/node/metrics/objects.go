package metrics

import (
	"bufio"
	"net/netip"
	"strconv"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// The Prometheus client library needs a second for the series of 20,000 services. The code below needs a hundredth
// of that.

// A family is a metric that each service, or each destination, has.
type family struct {
	name, help string
	traffic    bool // a counter, known only for objects that the last scan found in the kernel
}

// columns is the number of families in the longer of the following lists.
const columns = 8

// The families of services, in the order of Sample.ofServices.
var ofService = []family{
	{"service_destinations", "Number of real servers that this service has in the table.", false},
	{"service_destinations_available", "Number of this service's real servers that pass their health checks and get new connections.", false},
	{"service_destinations_down", "Number of this service's real servers that fail their health checks.", false},
	{"service_connections_total", "Connections that this service has received.", true},
	{"service_incoming_packets_total", "Packets from clients to this service.", true},
	{"service_outgoing_packets_total", "Packets from this service to clients. Replies with droute or tunnel are not counted.", true},
	{"service_incoming_bytes_total", "Bytes from clients to this service.", true},
	{"service_outgoing_bytes_total", "Bytes from this service to clients. Replies with droute or tunnel are not counted.", true},
}

// The families of destinations, in the order of Sample.ofDestinations.
var ofDestination = []family{
	{"destination_weight", "Weight of this real server in the kernel; 0 if the server gets no new connections.", false},
	{"destination_healthy", "1 if this real server passes its health checks, or has no checks.", false},
	{"destination_connections_active", "Established connections to this real server.", true},
	{"destination_connections_inactive", "Connections to this real server that are not established.", true},
	{"destination_connections_total", "Connections that IPVS has sent to this real server.", true},
	{"destination_incoming_bytes_total", "Bytes from clients to this real server.", true},
	{"destination_outgoing_bytes_total", "Bytes from this real server to clients. Replies with droute or tunnel are not counted.", true},
}

// A row holds the values of a service or destination in all families.
type row struct {
	labels  string         // of the service
	address netip.AddrPort // of the destination; invalid for a service
	counted bool           // the traffic values are known
	values  [columns]uint64
}

// selected returns the services in the table that filter selects, and the number of their destinations.
func (s *Sample) selected(filter api.ServiceFilter) (services []*ipvs.Service, destinations int) {
	for service := range s.Table.Services() {
		if filter.Selects(service.Key) {
			services, destinations = append(services, service), destinations+len(service.Destinations)
		}
	}
	return services, destinations
}

// ofServices returns the rows of services. Their labels begin with the given ones.
func (s *Sample) ofServices(labels string, services []*ipvs.Service) []row {
	rows := make([]row, 0, len(services))
	for _, service := range services {
		traffic, counted := s.Director.Kernel.Traffic[s.Table.KernelKey(service.Key)]
		rows = append(rows, row{labels: serviceLabels(labels, service), counted: counted, values: [columns]uint64{
			uint64(len(service.Destinations)), uint64(s.Director.available(service.Key)), uint64(s.Director.downIn(service.Key)),
			traffic.Connections, traffic.InPackets, traffic.OutPackets, traffic.InBytes, traffic.OutBytes,
		}})
	}
	return rows
}

// ofDestinations returns the rows of the destinations of services, of which there are count. Their labels
// begin with the given ones.
func (s *Sample) ofDestinations(labels string, services []*ipvs.Service, count int) []row {
	rows := make([]row, 0, count)
	effective := s.Director.Effective
	for _, service := range services {
		labels := serviceLabels(labels, service)
		now, verdict, counters := effective.Table().Service(service.Key), effective.Verdicts().Of(service.Key), s.Director.Kernel.Traffic[s.Table.KernelKey(service.Key)]
		for _, d := range service.Destinations {
			traffic, counted := counters.Destination(d.Addr)
			one := row{labels: labels, address: d.Addr, counted: counted, values: [columns]uint64{
				0, 0, uint64(traffic.ActiveConnections), uint64(traffic.InactiveConnections), traffic.Connections, traffic.InBytes, traffic.OutBytes,
			}}
			if d, found := now.Destination(d.Addr); found {
				one.values[0] = uint64(d.Weight)
			}
			if verdict.Share(d.Addr) > 0 {
				one.values[1] = 1
			}
			rows = append(rows, one)
		}
	}
	return rows
}

func serviceLabels(labels string, s *ipvs.Service) string {
	return labels + `,service="` + s.Key.String() + `",name="` + escape(s.Name) + `"`
}

var escaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// escape returns a label value in Prometheus' text format.
func escape(value string) string { return escaper.Replace(value) }

// writeFamilies writes a table: each family is a column of rows. w keeps the first error.
func writeFamilies(w *bufio.Writer, families []family, rows []row) {
	var line []byte
	for column, f := range families {
		kind := "gauge"
		if strings.HasSuffix(f.name, "_total") {
			kind = "counter"
		}
		name := "ipvs_ha_" + f.name
		_, _ = w.WriteString("# HELP " + name + " " + f.help + "\n# TYPE " + name + " " + kind + "\n")
		for i := range rows {
			r := &rows[i]
			if f.traffic && !r.counted {
				continue
			}
			line = append(append(append(line[:0], name...), '{'), r.labels...)
			if r.address.IsValid() {
				line = append(r.address.AppendTo(append(line, `,destination="`...)), '"')
			}
			line = strconv.AppendUint(append(line, "} "...), r.values[column], 10)
			_, _ = w.Write(append(line, '\n'))
		}
	}
}
