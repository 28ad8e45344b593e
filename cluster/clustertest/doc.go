// Package clustertest starts real nodes in a test's process. It is the fixture of package cluster and of the packages
// below it. Because it imports cluster, their tests use it from an external test package, with a dot import:
//
//	func TestReadOnAnotherNode(t *testing.T) {
//		Simulate(t, func(t *testing.T) {
//			nodes := StartCluster(t, 3)
//			Update(t, nodes[0], "s", record.RequestID{}, Put("s", "ann", "leeds"))
//			if body, _ := Get(t, nodes[1], "s", base.Freshness{}); body != "ann|leeds" {
//				t.Errorf("read %q", body)
//			}
//		})
//	}
//
// The package's TestMain must call [Main]. Every node is closed when its test ends. Functions of the form
// func(*cluster.Config), such as [CompactOften], are options for the functions that start nodes.
//
// Three small services stand in for the real ones: patients that can be searched ([Put]), alarms that use timers
// ([SetAlarm]), and mailboxes that receive events ([Mail]).
package clustertest
