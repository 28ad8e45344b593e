// Package recalls measures recalls on a running node that holds made-up people and their vaccinations, and checks each answer.
//
// What a lot of the load has to give is found by a scan of the made-up people. The node believes a gateway's headers. A run adds
// vaccinations in lots of its own, so it can be repeated.
package recalls
