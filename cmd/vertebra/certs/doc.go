// Package certs manages the --certs directory, which holds a node's certificates, the certificate authorities (CAs)
// that it trusts, and its gossip keys. It can also generate such a directory for tests and trials. It only reads and
// watches the CAs and their lists; package trust decides what they mean.
//
// All files except gossip.keys are PEM-encoded:
//
//	nodes-ca.pem              CA for node certificates
//	NODE.pem, .key            presented to other nodes; identifies the node by URI, not by host
//	clients-ca.pem            CA for clients; if present, clients must present a certificate
//	NODE-server.pem, .key     presented to clients; if absent, the client ports do not use TLS
//	operators-ca.pem          CA for operators; if present, the admin port requires mutual TLS
//	*-crl.pem                 optional revocation lists (CRLs), signed by the matching CA
//	prescribers-ca.pem        CA for prescribers' cards, which also needs its CRL; see [Signers]
//	gossip.keys               gossip keys, in the format of membership.ParseKeys
//	*-ca.key                  private keys of the CAs; not needed on nodes
//	gateway.pem, .key         a client's key pair; not needed on nodes
//	operator.pem, .key        an operator's key pair; not needed on nodes
//	prescriber.pem, .key      a prescriber's card; not needed on nodes
//
// In a generated directory, the client CA also signs NODE-server.pem.
//
// Invariants:
//   - Nodes and clients have separate CAs, so that a client cannot impersonate a node.
//   - [Open] rejects world-readable private keys, and [Make] never overwrites a file.
//   - Key pairs, CAs and CRLs are reloaded when their files change. A CA file may hold two CAs during a rotation.
//   - If a changed file is unusable, the previous version stays in use. Examples are a mismatched key, a certificate
//     for another node, and one outside its validity period. Operators replace files one at a time, and a mistake must
//     not stop a running node. [Open] rejects such a file, because the rest of it may trust too much.
//   - A CRL file is also unusable if it is missing, or has an older list than before, while its CA is trusted.
//     [CRLNumbers] carries that rule across a restart.
//   - All methods are safe for concurrent use.
package certs
