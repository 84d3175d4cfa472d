package configs

import (
	"errors"
	"fmt"
	"net/url"
	"slices"

	"go.yaml.in/yaml/v3"
)

// maxNotified is the largest number of URLs that get events.
const maxNotified = 4

func hook(to *[]string) reader {
	return func(f *file, path string, n *yaml.Node) { *to = commandAt(f, path, n) }
}

func keepalivedArguments(to *[]string) reader {
	return func(f *file, path string, n *yaml.Node) {
		before := len(f.errs)
		texts(to)(f, path, n)
		if len(f.errs) == before && (len(*to) != 2 || !slices.Contains([]string{"INSTANCE", "GROUP"}, (*to)[0]) || checkArgument((*to)[1]) != nil) {
			f.failAt(n, path, "want INSTANCE or GROUP, and its name, such as [INSTANCE, VI_1]")
		}
	}
}

func (c *Config) notified(i int) reader {
	return scalar(func(s string) error {
		u, err := url.Parse(s)
		switch {
		case i >= maxNotified:
			return fmt.Errorf("more than %d URLs", maxNotified)
		case err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.Fragment != "":
			return errors.New("want a URL such as https://alerts.example.org/ipvs-ha") // without the text: it may contain a password
		}
		c.Notify = append(c.Notify, s)
		return nil
	})
}
