package configs

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v4"

	"github.com/ipvs-ha/ipvs-ha/internal/text/textfile"
)

const (
	maxNotified = 4       // entries of notify
	maxURLFile  = 8 << 10 // bytes
)

// EventFormat is the form in which a Receiver gets events.
type EventFormat string

// The formats.
const (
	JSONEvents         EventFormat = "json"         // the event as in the API, and "text"
	SlackEvents        EventFormat = "slack"        // only "text"
	AlertmanagerEvents EventFormat = "alertmanager" // a list of one alert
)

// A Receiver is a server that gets this node's events. It has either URL or URLFile.
type Receiver struct {
	URL     string
	URLFile string      // absolute path of a file that holds the URL
	Format  EventFormat // "": AlertmanagerEvents if the URL's path ends with /api/v2/alerts, otherwise JSONEvents
}

// AllReceivers returns the receivers of both Notify and Receivers.
func (c Config) AllReceivers() (all []Receiver) {
	for _, target := range c.Notify {
		all = append(all, Receiver{URL: target})
	}
	return append(all, c.Receivers...)
}

// Target returns the URL, for which it reads URLFile. Errors do not show the URL.
func (r Receiver) Target() (*url.URL, error) {
	if r.URLFile == "" {
		return parseTarget(r.URL)
	}
	f, err := os.Open(r.URLFile)
	if err != nil {
		return nil, fmt.Errorf("notify: url_file: %w", err)
	}
	defer f.Close()
	data, err := io.ReadAll(io.LimitReader(f, maxURLFile+1))
	if err != nil {
		return nil, fmt.Errorf("notify: url_file: %w", err)
	}
	text, err := textfile.Decode(data)
	if err != nil {
		return nil, fmt.Errorf("notify: url_file %s %w", r.URLFile, err)
	}
	words := strings.Fields(string(text))
	if len(words) != 1 || len(data) > maxURLFile || !utf8.Valid(text) {
		return nil, fmt.Errorf("notify: url_file %s: want one URL and nothing else, in UTF-8 and at most %d bytes", r.URLFile, maxURLFile)
	}
	u, err := parseTarget(words[0])
	if err != nil {
		return nil, fmt.Errorf("notify: url_file %s: %w", r.URLFile, err)
	}
	return u, nil
}

func parseTarget(s string) (*url.URL, error) {
	u, err := url.Parse(s)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Fragment != "" {
		return nil, errors.New("want a URL such as https://alerts.example.org/ipvs-ha") // without the text: it may contain a password
	}
	return u, nil
}

func (c *Config) notified(i int) reader {
	return func(f *file, path string, n *yaml.Node) {
		if i >= maxNotified {
			f.failAt(n, path, fmt.Sprintf("more than %d URLs", maxNotified))
			return
		}
		var r Receiver
		target := text(&r.URL, func(s string) error { _, err := parseTarget(s); return err })
		if n.Kind != yaml.MappingNode {
			target(f, path, n)
			c.Notify = append(c.Notify, r.URL)
			return
		}
		before := len(f.errs)
		f.keys(n, path, []key{
			{name: "url", read: target, secrecy: Secret, meaning: "The URL to which events are posted."},
			{name: "url_file", read: text(&r.URLFile, checkPath), secrecy: SecretFile, meaning: "The absolute path of a file that holds the URL, instead of url."},
			{
				name: "format", secrecy: Public,
				meaning: "The form of the events. Default: alertmanager if the URL ends with /api/v2/alerts, otherwise json.",
				read: taking(among(eventFormats...), scalar(func(s string) error {
					r.Format = EventFormat(strings.ToLower(s))
					return checkEventFormat(string(r.Format))
				})),
			},
		})
		if len(f.errs) == before && (r.URL == "") == (r.URLFile == "") {
			f.failAt(n, path, "want either url or url_file")
		}
		c.Receivers = append(c.Receivers, r)
	}
}

var eventFormats = []EventFormat{JSONEvents, SlackEvents, AlertmanagerEvents}

func checkEventFormat(s string) error {
	if !slices.Contains(eventFormats, EventFormat(s)) {
		return fmt.Errorf("%q is not a format; want json, slack or alertmanager", s)
	}
	return nil
}
