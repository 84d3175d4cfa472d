// Keeps Go files in node_modules out of the main module.
module github.com/ipvs-ha/ipvs-ha/tools/javascript

go 1.27
