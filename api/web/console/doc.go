// Package console is the start page of a node's admin port, and the console under /console/: how the cluster stands, the
// requests of this node, changes with a dry run, dead letters, the audit log, and the versions of a record.
//
// The contract:
//   - It reads and changes through the admin port's own calls, in process, as the commands do. Reaching the port is the right to
//     use it; the audit log asks for an auditor's token besides.
//   - The words for what is wrong are those of placement.Status, which `vertebra cluster status` prints.
//   - A change is made only after its dry run was shown, its subject was typed, and the dry run still has the same result.
//   - Only the pages of the audit log and of versions show a person, in answer to a POST. Neither tells where a restricted
//     person is.
package console
