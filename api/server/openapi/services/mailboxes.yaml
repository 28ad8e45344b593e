tags: {Mailboxes: Mailboxes}
description: >-
  Mailboxes carries messages of any size between organisations, and events to their subscribers. The schemas are those of version 1.
  With `Accept: application/vnd.mesh.v2+json` the responses are those of version 2.
  A request has either the signature of its mailbox, or the token of an application with the scope `mailbox:ID`.
defaults:
  security: mailbox
  reads: {types: [application/octet-stream]}
  answers: {schema: MailboxAnswer, types: [application/json]}
  refuses: {schema: MailboxError, types: [application/json]}
  parameters:
    - {name: mailbox_id, in: path, example: X26ABC1, description: The caller's own mailbox.}
    - {name: message_id, in: path, example: 20260101120000000000_ABCDEF}
    - {name: chunk_number, in: path, example: "2", description: Counted from 1.}
    - {name: local_id, in: path, example: letter-1, description: The sender's own id of the message.}
    - {name: ods_code, in: path, example: X26}
    - {name: workflow_id, in: path, example: TEST_WORKFLOW}
operations:
  Handshake:
    route: POST /messageexchange/{mailbox_id}
    summary: Check the credentials of a mailbox. GET does the same.
    reads: {schema: none}
    parameters:
      - {name: mex-clientversion, in: header, required: true, example: my-system/1.0}
      - {name: mex-osname, in: header, required: true, example: Linux}
      - {name: mex-osversion, in: header, required: true, example: "6.1"}
  Lookup: {route: "GET /messageexchange/endpointlookup/{ods_code}/{workflow_id}", summary: Find the mailboxes of an organisation that accept a workflow., security: none}
  SearchWorkflow:
    route: GET /messageexchange/workflowsearch/{workflow_id}
    summary: Find all mailboxes that accept a workflow.
    security: none
    parameters:
      - {name: continue_from, in: query, description: The cursor from links.next of the previous page.}
  Send:
    route: POST /messageexchange/{mailbox_id}/outbox
    summary: Send a message, or the first chunk of one.
    reads: {schema: binary}
    answers: {schema: Sent}
    parameters:
      - {name: mex-to, in: header, required: true, example: X26ABC2, description: The recipient's mailbox.}
      - {name: mex-workflowid, in: header, required: true, example: TEST_WORKFLOW}
      - {name: mex-localid, in: header, description: The sender's own id of the message.}
      - {name: mex-subject, in: header}
      - {name: mex-filename, in: header}
      - {name: mex-chunk-range, in: header, description: "1:N for the first of N chunks."}
      - {name: mex-content-type, in: header, description: The type of a message of several chunks.}
  SendChunk:
    route: POST /messageexchange/{mailbox_id}/outbox/{message_id}/{chunk_number}
    summary: Send a further chunk. The message is in the inbox once the last chunk is accepted.
    reads: {schema: binary}
    answers: {schema: Sent}
    parameters:
      - {name: mex-chunk-range, in: header, required: true, example: "2:2", description: "n:N for chunk n of N."}
  Track:
    route: GET /messageexchange/{mailbox_id}/outbox/tracking
    summary: Get the status of a sent message.
    parameters: [{name: messageID, in: query}, {name: localID, in: query}]
  TrackLocalID: {route: "GET /messageexchange/{mailbox_id}/outbox/tracking/{local_id}", summary: Track a message by the sender's own id.}
  ListInbox:
    route: GET /messageexchange/{mailbox_id}/inbox
    summary: List the messages that are not acknowledged, oldest first.
    answers: {schema: Inbox}
    parameters:
      - {name: max_results, in: query, description: 10 to 5000; 500 otherwise.}
      - {name: continue_from, in: query, description: The last message id of the page before.}
      - {name: workflow_filter, in: query, description: "X, !X, X* or *X*."}
  CountInbox: {route: "GET /messageexchange/{mailbox_id}/count", summary: Count the messages of the inbox.}
  Download:
    route: GET /messageexchange/{mailbox_id}/inbox/{message_id}
    summary: Fetch a message, or its first chunk. The status is 206 while chunks remain.
    also: [200]
    answers: &bytes {schema: binary, types: ["*/*"]}
    headers: &message {mex-from: The sender's mailbox., mex-workflowid: The workflow., mex-chunk-range: "n:N for chunk n of N."}
  DownloadChunk:
    route: GET /messageexchange/{mailbox_id}/inbox/{message_id}/{chunk_number}
    summary: Fetch a further chunk. The status is 206 while chunks remain.
    also: [206]
    answers: *bytes
    headers: *message
  Acknowledge:
    route: PUT /messageexchange/{mailbox_id}/inbox/{message_id}/status/acknowledged
    summary: Take a message out of the inbox.
    reads: {schema: none}
schemas:
  Inbox: {type: object, required: [messages], properties: {messages: {type: array, items: {type: string}}}}
  Sent: {type: object, required: [messageID], properties: {messageID: {type: string}, blockID: {type: integer}}}
  MailboxAnswer: {type: object, additionalProperties: true}
  MailboxError:
    type: object
    properties: {messageID: {type: string}, errorEvent: {type: string}, errorCode: {type: string}, errorDescription: {type: string}}
examples:
  - {name: handshake, summary: As X26ABC1, operation: Handshake, as: mailbox}
  - {name: lookup, summary: Of X26, operation: Lookup}
  - {name: search-workflow, summary: TEST_WORKFLOW, operation: SearchWorkflow}
  - name: send
    summary: The first of two chunks, to X26ABC2
    operation: Send
    as: mailbox
    parameters: {mex-localid: letter-1, mex-chunk-range: "1:2"}
    body: "Dear colleague, "
    status: 202
    gives: {20260101120000000000_ABCDEF: messageID}
  - {name: send-chunk, summary: The second chunk, operation: SendChunk, as: mailbox, body: thank you for seeing her., status: 202}
  - {name: track, summary: By its id, operation: Track, as: mailbox, parameters: {messageID: 20260101120000000000_ABCDEF}}
  - {name: track-local-id, summary: By letter-1, operation: TrackLocalID, as: mailbox}
  - {name: list-inbox, summary: As X26ABC2, operation: ListInbox, as: mailbox, parameters: &recipient {mailbox_id: X26ABC2}}
  - {name: count-inbox, summary: As X26ABC2, operation: CountInbox, as: mailbox, parameters: *recipient}
  - {name: download, summary: The first chunk, operation: Download, as: mailbox, parameters: *recipient, status: 206}
  - {name: download-chunk, summary: The second chunk, operation: DownloadChunk, as: mailbox, parameters: *recipient}
  - {name: acknowledge, summary: It has arrived, operation: Acknowledge, as: mailbox, parameters: *recipient}
