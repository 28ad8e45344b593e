// Package batchtrace finds the NHS numbers for a file of people. The file arrives as a message in the mailbox X26HC037,
// package matching matches each row, and the reply goes to the sender's mailbox.
//
// The message's workflow selects the form of the file. The original form has a header with a reference and a row count.
// The current form has a line of column names instead, another column order, and the date of GP registration.
//
// A file of 500,000 rows takes minutes, and a node may lose its shard meanwhile. So the work is done in turns of a few seconds,
// and all that a turn has done is stored:
//
//  1. take the sender's progress record, which lets one file of a mailbox run at a time
//  2. read the whole file once, to see whether it is to be answered at all
//  3. answer 500 rows, note the people who were found in the audit log, and store the rows as the next part; and so on
//  4. send the parts as one message, and delete them
//
// A part and the progress are one mutation, on condition that the progress is what it was. So two nodes that work on one file
// cannot mix their rows. A turn holds one part in memory, and the second step 16 bytes for each row.
//
// Everything is safe for concurrent use.
package batchtrace
