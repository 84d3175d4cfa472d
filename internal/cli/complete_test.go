package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/ipvs-ha/ipvs-ha/internal/api"
)

func TestCompletion(t *testing.T) {
	const files, none = ":0\n", ":4\n" // cobra.ShellCompDirectiveDefault and ShellCompDirectiveNoFileComp
	defer func(usual time.Duration) { completionLimit = usual }(completionLimit)
	completionLimit = time.Minute // on a busy machine
	c := newCLI(t)
	c.must(strings.Replace(namedTable, "services:", "checks: {shop: {http: {}}}\nservices:", 1), "apply", "-f", "-")
	c.must("", "destination", "drain", "10.9.0.21", "-m", "new disk")
	c.agent.history = []api.Revision{{Revision: 7, By: "ann", Message: "new shop"}}
	nodes := "d1\tdirector\nw\twitness\n" + none
	for args, want := range map[string]string{
		"service delete ":               "web\ttcp://10.9.0.100:80\nshop\ttcp://10.9.0.101:80\nshop\tudp://10.9.0.101:53\n" + none,
		"service set t":                 "tcp://10.9.0.100:80\tweb\ntcp://10.9.0.101:80\tshop\n" + none,
		"serve":                         "server\tAnother name for destination\n" + none,
		"server set web ":               "10.9.0.21:80\ta\n10.9.0.22:80\tb\n" + none,
		"service add ":                  none,
		"service delete web ":           none,
		"get web w":                     "web\ttcp://10.9.0.100:80\n" + none,
		"health w":                      "web\ttcp://10.9.0.100:80\n" + none,
		"destination set web ":          "10.9.0.21:80\ta\n10.9.0.22:80\tb\n" + none,
		"destination drain 10.9.0.23":   "10.9.0.23:80\tb\n" + none,
		"destination drain b":           "b\n" + none,
		"destination delete a":          "a\n" + none,
		"destination add --like ":       "a\nb\n" + none,
		"health b":                      "b\n" + none,
		"destination undrain ":          "10.9.0.21\tnew disk\n" + none,
		"destination drain --service w": "web\ttcp://10.9.0.100:80\n" + none,
		"drain ":                        nodes,
		"transfer ":                     nodes,
		"events --node ":                nodes,
		"check ":                        "shop\nping\ntcp\n" + none,
		"rollback ":                     "7\tann new shop\n" + none,
		"apply ":                        none,
		"apply -f ":                     files,
		"import keepalived ":            files,
		"agent --config ":               files,
		"man ":                          ":16\n", // directories
		"turn -- ":                      files,
		"destination add --forward ":    "masq\ndroute\ntunnel\n" + none,
		"status --output ":              "table\nwide\njson\nyaml\nname\n" + none,
		"service delete --wait ":        "all\nleader\nnone\n" + none,
		"health --timeout ":             none,
	} {
		c.want(args, want, c.must("", append([]string{"__complete"}, strings.Split(args, " ")...)...))
	}
	c.agent.err = api.NewProblem(api.Internal, "x")
	if out, _, _ := c.run("", "__complete", "drain", ""); out != none {
		t.Errorf("completion after an error: %q", out)
	}
	if out, _, _ := c.run("", "__complete", "drain", "--api", "unix:///nonexistent", ""); out != none {
		t.Errorf("completion without an agent: %q", out)
	}
}
