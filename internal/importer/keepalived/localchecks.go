package keepalived

import (
	"cmp"
	"net/netip"
	"path"
	"slices"
	"strings"

	"github.com/ipvs-ha/ipvs-ha/internal/text/limits"
	"github.com/ipvs-ha/ipvs-ha/ipvs"
)

// localChecks are the parts of checks that the table only names, and the agents' configurations define.
type localChecks struct {
	commands     map[string]string // names by the command as YAML
	commandNames uniqueNames
	sources      map[netip.Addr]string
	sourceNames  uniqueNames
	ssl          *statement // until a check uses it
	certificate  string     // as YAML
}

// source returns the name of the source address of p, or "".
func (c *converter) source(p probe) string {
	l := &c.local
	if !p.bindto.IsValid() || p.bindto.IsUnspecified() {
		return ""
	}
	if l.sources[p.bindto] == "" {
		if a := p.bindto; len(l.sources) == limits.Items || !a.IsGlobalUnicast() || ipvs.CheckUnicast(a) != nil {
			c.notes.add(Lost, p.at, "bindto", "the host's routes decide the source address instead of %s, because an agent has at most %d sources, and only global unicast addresses", a, limits.Items)
			return ""
		}
		if l.sources == nil {
			l.sources = map[netip.Addr]string{}
		}
		l.sources[p.bindto] = l.sourceNames.next("bindto")
		switch {
		case c.isVIP(p.bindto):
			c.notes.add(Differs, p.at, "bindto", "%s is a VIP, so only the active director checks these servers. With an address of each host in checks.sources, a standby that reaches more servers can take over", p.bindto)
		case p.bindto.String() != c.router.source:
			c.notes.add(Todo, p.at, "bindto", "%s is an address of this host; on each other director, put its own address into checks.sources", p.bindto)
		}
	}
	return l.sources[p.bindto]
}

func (c *converter) isVIP(a netip.Addr) bool {
	_, is := c.router.vipIndex[a]
	return is
}

// clientCertificate returns the name of the certificate in the SSL block, or "".
func (c *converter) clientCertificate() string {
	if block := c.local.ssl; block != nil {
		c.local.ssl = nil
		c.readSSL(block)
	}
	if c.local.certificate == "" {
		return ""
	}
	return "client"
}

func (c *converter) readSSL(block *statement) {
	for _, s := range block.All("ca") {
		c.notes.add(Ignored, s.Line, "ca", "keepalived loads %s, but verifies no server. To verify them, define the file in checks.ca, and set tls.ca and tls.verify in the checks. "+
			"Also set tls.server_name to the name in the servers' certificates", s.Arg(1))
	}
	file := func(keyword string) (name string) {
		for _, s := range block.All(keyword) {
			name = cmp.Or(s.Arg(1), name)
		}
		return name
	}
	certificate, key := file("certificate"), file("key")
	if file("password") != "" { // the note is not at its line, which it would print
		c.notes.add(Todo, block.Line, "SSL", "the agents take no password; if the key is encrypted, decrypt it, and name the new file in checks.certificates: %s",
			verbatim("(umask 077; openssl pkey -in "+shellQuote(cmp.Or(key, "KEY"))+" -out "+shellQuote(cmp.Or(key, "KEY")+".plain")+")"))
	}
	switch {
	case certificate == "" && key == "":
	case certificate == "" || key == "":
		c.notes.add(Ignored, block.Line, "SSL", "keepalived sends no client certificate, because that needs both certificate and key, not only %s", certificate+key)
	case !path.IsAbs(certificate) || !path.IsAbs(key):
		c.notes.add(Lost, block.Line, "SSL", "the checks send no client certificate, because %s and %s are not both absolute paths; see checks.certificates in docs/reference/configuration.md", certificate, key)
	default:
		c.local.certificate = "{certificate: " + yamlText(certificate) + ", key: " + yamlText(key) + "}"
		c.notes.add(Todo, block.Line, "SSL", "each director needs the client certificate and its key, readable by the user ipvs-ha")
		c.noteHidden(block.Line, "SSL", certificate+" "+key)
	}
}

// finishLocalChecks notes an SSL block that no check uses.
func (c *converter) finishLocalChecks() {
	if block := c.local.ssl; block != nil {
		c.notes.add(Ignored, block.Line, "SSL", "no SSL_GET uses this block")
		block.MarkAll()
	}
}

// localYAML returns "checks" of the configuration of the director with that address, or "".
func (c *converter) localYAML(director string) string {
	text := ""
	for _, s := range c.localSections(director) {
		text += "  " + s.key + ":" + s.comment + "\n    " + strings.Join(s.entries, "\n    ") + "\n"
	}
	if text == "" {
		return ""
	}
	return "checks:\n" + text
}

// A section is a key of "checks" with its entries, as YAML.
type section struct {
	key, comment string
	entries      []string
}

func (c *converter) localSections(director string) []section {
	l := &c.local
	commands, sources, certificates := section{key: "commands"}, section{key: "sources"}, section{key: "certificates"}
	for command, name := range l.commands {
		commands.entries = append(commands.entries, yamlText(name)+": "+command)
	}
	for a, name := range l.sources {
		if own, err := netip.ParseAddr(director); err == nil && a.String() == c.router.source {
			a = own
		} else if !c.isVIP(a) {
			sources.comment = " # each director needs its own addresses here"
		}
		sources.entries = append(sources.entries, name+": "+yamlText(a.String()))
	}
	if l.certificate != "" {
		certificates.entries = []string{"client: " + l.certificate}
	}
	slices.Sort(commands.entries)
	slices.Sort(sources.entries)
	return slices.DeleteFunc([]section{commands, sources, certificates}, func(s section) bool { return len(s.entries) == 0 })
}
