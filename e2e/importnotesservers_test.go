package e2e_test

// These tests follow the notes of the import that decide which real server a client gets.

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
	netlab "github.com/ipvs-ha/ipvs-ha/internal/test/lab"
	"github.com/ipvs-ha/ipvs-ha/internal/test/testenv"
)

// refuseChecks makes a server refuse the directors, but not the clients.
func (s *importedSite) refuseChecks(host string) (mend func()) {
	s.t.Helper()
	s.runIn(host, "nft", "table ip down { chain in { type filter hook input priority 0; ip saddr { 10.9.0.11, 10.9.0.12 } meta l4proto tcp reject with tcp reset; }; }")
	return func() { s.runIn(host, "nft", "delete table ip down") }
}

func TestImportNoteOfAPortList(t *testing.T) {
	group := "global_defs {;nftables_ipvs;};virtual_server_group g {;10.9.0.100 80;10.9.0.100 443;};" +
		"virtual_server group g {;protocol TCP;lb_algo rr;lb_kind DR;persistence_timeout 60;real_server 10.9.0.21 {;};real_server 10.9.0.22 {;};};"
	s := importingIPVS(t, pairInstance("10.9.0.100", "")+group)
	s.serveAt(443, s.addServers("10.9.0.1", "10.9.0.100")...)

	list := strings.Replace(s.quote(`Join the ports of one address in a port list, such as (\S+443)`), "ADDRESS", "10.9.0.100", 1)
	service := firstOf(s.table, "services")
	overlay(service, s.parse("{service: '"+list+"', destinations: [{address: 10.9.0.21, forward: droute}, {address: 10.9.0.22, forward: droute}]}"))
	s.table["services"] = []any{service}

	s.launch()
	owner := s.awaitHealthy()
	s.awaitClients("at the start", s.answering(owner, nil)...)
	held := s.hold()
	checkSecondPort := func(when string) {
		for i := len(s.clients) - 1; i >= 0; i-- { // in the first order, separate services would choose the same servers
			want := held[2*i].Far().Server
			if got := s.open(s.clients[i], "10.9.0.100:443").Far().Server; got != want {
				t.Errorf("%s, %s has %s on port 80, but %s on port 443", when, s.clients[i], want, got)
			}
		}
	}

	checkSecondPort("at the start")
	s.tryMovesWith(func([]session) {
		s.checkAlive("a transfer", held)
		checkSecondPort("after a transfer")
	})
}

// TestImportNoteOfASorryServer has a sorry server that is also a real server.
func TestImportNoteOfASorryServer(t *testing.T) {
	service := strings.Replace(checkedService("10.9.0.100 80", "DR", "", onTheServers...), "protocol", "sorry_server 10.9.0.21 80;protocol", 1)
	s := importingIPVS(t, pairInstance("10.9.0.100", "")+service)
	servers := s.addServers("10.9.0.1", "10.9.0.100")

	s.net().Address(servers[0], "eth0", "10.9.0.31/24")
	backup := s.parse("{address: '10.9.0.31:80', forward: droute, " + s.quote(`add another of its addresses as a destination with (backup: true, checks: \[\])`) + "}")
	web := firstOf(s.table, "services")
	web["destinations"] = append(web["destinations"].([]any), backup)

	s.launch()
	s.awaitHealthy()
	s.awaitClients("at the start", servers...)
	mendFirst, mendSecond := s.refuseChecks(servers[0]), s.refuseChecks(servers[1])
	s.awaitClients("without a healthy server", servers[0])

	mendFirst()
	mendSecond()
	s.tryMoves()
}

// TestImportOfACommandThatCannotPass takes over a database whose replica keepalived has taken out. Its check then passes
// on no director, later finds a new primary, and at last none.
func TestImportOfACommandThatCannotPass(t *testing.T) {
	testenv.Need(t, testenv.IPVS, testenv.Paced, testenv.Full)
	l := newLab(t, aPair)
	check := l.writeScript("check", `test -e "$0.$1"`)
	service := "virtual_server 10.9.0.100 80 {;protocol TCP;delay_loop 1;lb_algo rr;lb_kind DR;"
	for _, server := range []string{"10.9.0.21", "10.9.0.22"} {
		service += fmt.Sprintf(`real_server %s 80 {;MISC_CHECK {;misc_path "%s %[1]s";misc_timeout 10;};};`, server, check)
	}
	s := l.importing(pairInstance("10.9.0.100", "") + service + "};")
	servers := s.addServers("10.9.0.1", "10.9.0.100")
	s.onDirectors("ipvsadm -A -t 10.9.0.100:80 -s rr; ipvsadm -a -t 10.9.0.100:80 -r 10.9.0.21 -g")

	servesInSpiteOfTheCheck := func(when string, owner *node) {
		s.awaitStatus("report of the check "+when, func(status api.Status) bool {
			isReport := func(f api.Fault) bool { return f.Code == "check-ignored" }
			return status.Serving != nil && status.Serving.Node == owner.name && slices.ContainsFunc(status.Faults, isReport)
		})
		s.awaitClients(when, servers[0])
	}

	s.launch()
	first := s.awaitLeader()
	second := s.otherDirector(first)
	servesInSpiteOfTheCheck("after the takeover", first)

	second.kill(syscall.SIGTERM)
	second.start()
	s.makeActive(second)
	servesInSpiteOfTheCheck("after a restart and a move", second)

	promotion := s.write("check.10.9.0.22", "")
	s.awaitClients("after a promotion", servers[1])

	must(t, os.Remove(promotion))
	s.await("a service without servers", func() error {
		rules := second.ipvsadm("-Sn")
		return unless(!strings.Contains(rules, "-r 10.9.0.2"), "%s", rules)
	})
}

func TestImportNoteOfAQuorumWithoutChecks(t *testing.T) {
	const service = "virtual_server 10.9.0.100 80 {;protocol TCP;delay_loop 1;lb_algo rr;lb_kind DR;quorum 2;sorry_server 10.9.0.23 80;" +
		"real_server 10.9.0.21 80 {;weight 1;};real_server 10.9.0.22 80 {;weight 1;};};"
	s := importingIPVS(t, pairInstance("10.9.0.100", "")+service)
	servers := s.addServers("10.9.0.1", "10.9.0.100")
	sorry := s.drouteHost("r23", "10.9.0.23", "10.9.0.100")
	s.defaultRoutes(sorry, "10.9.0.1")
	s.serveAt(80, sorry)

	s.note(`it has no effect without checks.* add a check`)
	s.convert(pairInstance("10.9.0.100", "") + strings.ReplaceAll(service, "weight 1", "TCP_CHECK {;}"))

	s.launch()
	s.awaitHealthy()
	s.awaitClients("with a quorum", servers...)
	mend := s.refuseChecks(servers[1])
	s.awaitClients("without a quorum", sorry)

	mend()
	delete(s.served, sorry)
	s.tryMoves()
}

func TestImportNoteOfAMissingProtocol(t *testing.T) {
	file := pairInstance("10.9.0.100", "") + "virtual_server 10.9.0.100 80 {;lb_algo rr;lb_kind DR;real_server 10.9.0.21 80 {;};real_server 10.9.0.22 80 {;};};"
	s := importingIPVS(t, file)
	s.addServers("10.9.0.1", "10.9.0.100")

	s.convert(strings.Replace(file, "lb_algo", s.quote(`to use TCP, set (protocol TCP)`)+";lb_algo", 1))

	s.launch()
	s.tryMoves()
}

// selfSigned returns a certificate for a name, and the text of a file with it and its key.
func selfSigned(t testing.TB, name string) (tls.Certificate, string) {
	t.Helper()
	public, private, err := ed25519.GenerateKey(nil) // RSA is slow in the guest
	template := &x509.Certificate{DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	der, err2 := x509.CreateCertificate(rand.Reader, template, template, public, private)
	key, err3 := x509.MarshalPKCS8PrivateKey(private)
	must(t, errors.Join(err, err2, err3))

	file := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})) + string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, file
}

// serveTLS answers on port 443 of a host, but only to clients with a certificate.
func (s *importedSite) serveTLS(host string, certificate tls.Certificate) (stop func()) {
	server := &httptest.Server{
		Listener: netlab.Open(s.net(), host, func() (net.Listener, error) { return net.Listen("tcp4", ":443") }),
		Config:   &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ErrorLog: log.New(io.Discard, "", 0)},
		TLS:      &tls.Config{ClientAuth: tls.RequireAnyClientCert, Certificates: []tls.Certificate{certificate}},
	}
	server.StartTLS()
	return server.Close
}

// TestImportNoteOfCertificates has servers that ask for a client certificate. The second begins with one that nobody has vouched for.
func TestImportNoteOfCertificates(t *testing.T) {
	const name = "shop.example.org"
	service := strings.ReplaceAll(checkedService("10.9.0.100 80", "DR", "connect_port 443;url {;path /;}", onTheServers...), "TCP_CHECK", "SSL_GET")
	s := importingIPVS(t, pairInstance("10.9.0.100", "")+service)
	servers := s.addServers("10.9.0.1", "10.9.0.100")

	trusted, authority := selfSigned(t, name)
	forged, _ := selfSigned(t, name)
	_, client := selfSigned(t, "lb")
	s.serveTLS(servers[0], trusted)
	stopForged := s.serveTLS(servers[1], forged)

	own, ca := s.write("lb.pem", client), s.write("ca.pem", authority)
	s.convert("SSL {;certificate " + own + ";key " + own + ";ca " + ca + ";};" + pairInstance("10.9.0.100", "") + service)
	s.note(`each director needs the client certificate and its key`)
	s.note(`define the file in checks.ca.* set tls.ca and tls.verify.* tls.server_name`)
	s.addToDirectors("checks: {ca: {own: " + ca + "}}")
	overlay(s.table, s.parse("checks: {https: {http: {tls: {ca: own, verify: true, server_name: "+name+"}}}}"))

	s.launch()
	s.awaitClients("with one trusted server", servers[0])

	stopForged()
	s.serveTLS(servers[1], trusted)
	s.tryMoves()
}
