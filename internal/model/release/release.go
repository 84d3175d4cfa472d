// Package release has the version number of this release, and says which releases are too old to run beside it.
package release

// Version is the number of this release. The Makefile reads this line, for the packages and the images.
const Version = "0.9.0"

// Previous is the release before this one, and the oldest beside which an agent runs.
const Previous = "0.8.0"
