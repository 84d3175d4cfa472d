package typed

import (
	"slices"
	"strings"
)

var verbs = strings.Fields(`start stop restart reload try-restart reload-or-restart try-reload-or-restart force-reload kill
	status is-active is-failed is-enabled reset-failed enable disable mask unmask daemon-reload`)

// IsVerb reports whether word tells systemctl, or an init script, what to do.
func IsVerb(word string) bool { return slices.Contains(verbs, word) }
