// Command ipvs-ha is the node agent and its command-line client.
package main

import (
	"github.com/ipvs-ha/ipvs-ha/internal/cli"
	"github.com/ipvs-ha/ipvs-ha/internal/model/release"
)

// version can be replaced by the linker: -X main.version=TEXT.
var version = release.Version

func main() { cli.Main(version) }
