// Publish turns the raw results of bench/figures into the tables and charts of docs/benchmarks.md, so that no figure is
// copied by hand. Run it in the root of the repository:
//
//	go run ./bench/publish [-write] FOLDER [SECTION...]
//
// It prints the page and writes the charts to FOLDER/images. With -write, it updates the manual and the README
// instead. It replaces all tables of the named sections, by default of every section, and records their build. It replaces
// none if results have a failed request or too few requests for a p99, unless their table shows that.
package main
