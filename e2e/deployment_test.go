package e2e_test

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

const (
	webService = "tcp://" + pairVIP + ":80"
	// gracePeriod is how long a server runs after it has left the file. It outlasts a download.
	gracePeriod = 8 * time.Second
)

// A deployment is a service with two hosts that run nginx, by direct routing. Their successors are new hosts.
type deployment struct {
	*lab
	current []*webServer
	created int
}

type webServer struct {
	address string
	log     string
	stop    func()
}

// A replacement gives the directors the current servers, and returns when old may be stopped. It calls meanwhile as soon
// as old gets no new connections.
type replacement func(old, successor *webServer, meanwhile func())

// newDeployment starts the first servers, but no director.
func newDeployment(t testing.TB, options ...option) *deployment {
	d := &deployment{lab: newLab(t, options...)}
	d.client = d.prefix + "web"
	d.host(d.client, "10.9.0.65")
	d.current = []*webServer{d.newServer(), d.newServer()}
	return d
}

func (d *deployment) newServer() *webServer {
	d.created++
	s := &webServer{address: natAddress(0, 20+d.created).String()}
	ns := d.drouteHost(fmt.Sprint("r", d.created), s.address, pairVIP)
	s.log, s.stop = d.nginxServer(d.unpacked("nginx/usr/sbin/nginx"), ns, make([]byte, downloadSize))
	d.awaitConnection(d.client, "", s.address+":80")
	return s
}

func (d *deployment) serverAddresses() (list []string) {
	for _, s := range d.current {
		list = append(list, s.address)
	}
	return list
}

// file returns the table with the current servers.
func (d *deployment) file(deleteDelay time.Duration) string {
	return fmt.Sprintf(`
checks: {port: {tcp: {}, interval: 1s, timeout: 1s}}
services:
  - service: %s
    scheduler: rr
    checks: [port]
    delete_delay: %s
    destinations: [%s]
`, webService, deleteDelay, strings.Join(d.serverAddresses(), ", "))
}

// replaceAll replaces each server in turn under load. It calls midway when the second one has begun to leave.
func (d *deployment) replaceAll(replace replacement, midway func(leaving *webServer)) (pages, downloads requestCount) {
	d.await("a page from the VIP", func() error { return d.getOnce("/", 0) })
	return d.requestsDuring(func() {
		d.awaitDownloads()
		for i, old := range d.current {
			d.current[i] = d.newServer()
			replace(old, d.current[i], func() {
				if i == 1 {
					midway(old)
				}
			})
			old.stop()
			d.awaitDownloads()
		}
	})
}

// awaitDownloads waits until each current server has ended a further download, and so has its part of the load.
func (d *deployment) awaitDownloads() {
	for _, s := range d.current {
		ended := func() int { return strings.Count(fileText(d.t, s.log), " /file") }
		before := ended()
		d.await("download from "+s.address, func() error { return unless(ended() > before, "its log has no new one") })
	}
}

func (d *deployment) byDrain(old, successor *webServer, meanwhile func()) {
	n := d.nodes[0]
	n.mustHA("destination", "add", webService, successor.address)
	n.mustHA("destination", "drain", old.address)
	meanwhile()
	n.mustHA("destination", "drain", old.address, "--wait", "--timeout", patience.String())
	n.mustHA("destination", "delete", webService, old.address)
	n.mustHA("destination", "undrain", old.address)
}

func (d *deployment) byApply(deleteDelay time.Duration) replacement {
	return func(_, _ *webServer, meanwhile func()) {
		d.nodes[0].mustApply(d.file(deleteDelay), "apply", "-f", "-")
		grace := time.After(gracePeriod)
		meanwhile()
		<-grace
	}
}

// transferVIP moves the VIP to the other half of the pair, and returns that.
func (d *deployment) transferVIP() *node {
	heir := d.others(d.owner())[0]
	heir.mustHA("transfer", heir.name)
	return heir
}
