// Package deploy tests the ways to deploy Vertebra: the Helm chart on a Kubernetes control plane, a cluster on separate
// hosts, the Debian package and an installation from source. It is a separate module so that the program does not
// depend on k8s.io/api.
//
// The tests use the program only from outside. Those that need root run in their own network, mount and process
// namespaces, so they change nothing on the machine and leave no process behind. A test skips if a tool that it needs
// is missing. If set, VERTEBRA_PROGRAM is the program that the hosts run; otherwise the test builds it.
package deploy
