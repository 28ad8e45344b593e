package versions

// The cluster versions of the releases. Nodes store and exchange these numbers, so they never change.
const (
	// Release1 is the version of the first release.
	Release1 = 7
	// Release2 added splits, backups, vaccinations, referrals, deaths, data quality and bulk data.
	Release2 = 27
	// Release3 added the backup journal, maintenance windows, the directory, proxies, registration and the registries.
	Release3 = 34
	// Release4 added the back office, e-referrals, clinical audits, compressed records and hints for remote views.
	Release4 = 38
	// Release5 added reads and searches that wait only for conflicting writes, and failover by node.
	Release5 = 39
	// Release6 added one order for the changes to a merged patient, and the rewriting of files after an erasure.
	Release6 = 40
	// Release7 added read leases from a majority of the voters, and prescriptions that follow a nomination.
	Release7 = 41
	// Release8 added reads that go around a slow or cut link.
	Release8 = 42
	// Release9 added balancing by slots, and batch traces whose titles have another separator.
	Release9 = 43
	// Release10 added copies as layers, audit receipts, stored revocations, lists of patients and inventories.
	Release10 = 44
	// Release11 is the current release. Anything that a node of Release10 would misread waits for it.
	Release11 = 45

	// Oldest is the version of the previous release, the only other one that works beside this build. A node that
	// registers raises a lower cluster version to this one.
	Oldest = Release10
	// Newest is the version of this build.
	Newest = Release11
)

// Earlier returns the versions of all releases before this build, oldest first.
func Earlier() []int {
	return []int{Release1, Release2, Release3, Release4, Release5, Release6, Release7, Release8, Release9, Release10}
}

// Protocol returns the version of the protocol between nodes that came with a cluster version. Each release has its
// own, except that all up to Release6 share the first.
func Protocol(version int) byte { return byte(1 + max(version-Release6, 0)) }
