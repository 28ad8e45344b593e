// Publish turns the raw results of bench/figures into the tables and charts of docs/benchmarks.md, so that no figure is
// copied by hand. Run it in the root of the repository:
//
//	go run ./bench/publish [-write] [-only TABLE,...] FOLDER
//
// It prints the page and writes the charts to FOLDER/images. With -write, it updates the manual instead. With
// -only, the other tables and their charts stay as they are.
package main
