package faultpoint

// ReplicaErasing is reached when a replica is closed and marked as being erased, and its data is still there.
const ReplicaErasing Point = "erase: replica closed"
