// Package console serves the admin port's start page and the operator console under /console/. It shows cluster status,
// this node's traffic, dead letters, the audit log and record history, and makes topology changes.
//
//   - It calls the same admin routes as the command line, in process. Access to the port is the only permission needed,
//     except that the audit log also requires an auditor's token.
//   - Problems use the wording of placement.Status, which `vertebra cluster status` also prints.
//   - A change is made only if the operator has seen its dry run and typed its target, and the dry run's result is
//     unchanged.
//   - Only the audit and history pages show patient data, and only in response to a POST. Neither shows a restricted
//     patient's address.
package console
