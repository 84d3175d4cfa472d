package migrate

import "github.com/ipvs-ha/ipvs-ha/kernel"

// dialKernel connects to this host's IPVS.
func dialKernel() (*kernel.Client, error) { return kernel.Dial() }
