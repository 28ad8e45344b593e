tags: {EventSignals: Event signals}
defaults:
  answers: {types: [application/fhir+json, application/json]}
  refuses: {schema: SignalError, types: [application/json]}
  parameters:
    - {name: X-Correlation-ID, in: header, required: true, example: 11c46f5f-cdef-4865-94b2-0ee0edcc26da, description: "A UUID, repeated in the response. Optional in a sandbox."}
operations:
  SubscribeSignals:
    summary: Subscribe to a type of signals.
    answers: {schema: Identified}
    parameters: &organisation
      - {name: NHSD-End-User-Organisation-ODS, in: header, description: "For nrl-pointer-change-1, the organisation whose grant of pointer types applies."}
  ReplaceSignals: {answers: {schema: none}, parameters: *organisation}
  AddToList: {answers: {schema: none}}
  RemoveFromList: {answers: {schema: none}}
  CheckList: {answers: {schema: none}}
  DeleteList: {answers: {schema: none}}
  UnsubscribeSignals: {summary: Delete a subscription., answers: {schema: none}}
  ListEventTypes: {answers: {schema: EventTypes}}
  PublishSignal: {reads: {schema: CloudEvent, types: [application/cloudevents+json, application/json]}, answers: {schema: Identified}}
signatures:
  ListSignals: {response: Bundle}
  ReadSignals: {response: Subscription}
  ReplaceSignals: {request: Subscription}
  SubscribeSignals: {request: Subscription}
schemas:
  Identified: {type: object, required: [id], properties: {id: {type: string}}}
  SignalError:
    type: object
    additionalProperties: true
    properties: {errors: {type: string}, validationErrors: {type: object, additionalProperties: {type: string}}}
  EventTypes:
    type: object
    properties:
      signals: &types {type: array, items: {type: object, properties: {type: {type: string}, stage: {type: string}}}}
      messages: *types
  CloudEvent:
    type: object
    description: A CloudEvent 1.0. As application/json it is a signal of version 1, whose subject and source are objects.
    additionalProperties: true
    required: [id, source, type, time]
    properties: {specversion: {type: string}, id: {type: string}, source: {}, type: {type: string}, time: {type: string}, subject: {}, dataref: {type: string}}
examples:
  - {name: list-event-types, summary: All of them, operation: ListEventTypes, as: app:mns}
  - name: subscribe-signals
    summary: Every change of a record, into a mailbox
    operation: SubscribeSignals
    as: app:mns
    status: 201
    gives: {e9050741-ae87-4720-beb1-2abd9248e227: id}
    body: |
      {
        "resourceType": "Subscription", "status": "requested", "reason": "Keep our copy current", "criteria": "eventType=pds-record-change-2",
        "channel": {"type": "message", "endpoint": "mesh://X26ABC1?workflow_id=CHANGES", "payload": "application/json"}
      }
  - {name: list-signals, summary: The application's, operation: ListSignals, as: app:mns}
  - {name: read-signals, summary: Read it, operation: ReadSignals, as: app:mns, parameters: &subscription {id: e9050741-ae87-4720-beb1-2abd9248e227}}
  - name: replace-signals
    summary: Changes of practice only
    operation: ReplaceSignals
    as: app:mns
    parameters: *subscription
    status: 204
    body: |
      {
        "resourceType": "Subscription", "status": "active", "reason": "Keep our list current", "criteria": "eventType=pds-change-of-gp-2",
        "channel": {"type": "message", "endpoint": "mesh://X26ABC1?workflow_id=CHANGES", "payload": "application/json"}
      }
  - name: publish-signal
    summary: She has changed her practice
    operation: PublishSignal
    as: app:publisher
    body: |
      {
        "specversion": "1.0", "id": "f19af33b-422a-4ab2-909c-d31a0e5b67de", "type": "pds-change-of-gp-2", "time": "{{today}}T00:00:00Z",
        "source": "https://fhir.nhs.uk/Id/nhsSpineASID/200000000115", "subject": "9993997404",
        "dataref": "https://vertebra.example/personal-demographics/FHIR/R4/Patient/9993997404"
      }
  - {name: unsubscribe-signals, summary: Delete it, operation: UnsubscribeSignals, as: app:mns, parameters: *subscription, status: 204}
  - {name: add-to-list, summary: Follow Megan Kenworth, operation: AddToList, as: app:mns, parameters: &member {name: caseload, nhsNumber: "9993997404"}, status: 204}
  - {name: check-list, summary: She is on it, operation: CheckList, as: app:mns, parameters: *member, status: 204}
  - name: subscribe-pointers
    summary: Changes to the pointers of the patients on a list
    operation: SubscribeSignals
    as: app:mns
    status: 201
    body: |
      {
        "resourceType": "Subscription", "status": "requested", "reason": "Direct care", "criteria": "eventType=nrl-pointer-change-1 AND list='caseload'",
        "channel": {"type": "message", "endpoint": "mesh://X26ABC1?workflow_id=POINTERS", "payload": "application/json"}
      }
  - {name: remove-from-list, summary: Stop following her, operation: RemoveFromList, as: app:mns, parameters: *member, status: 204}
  - {name: delete-list, summary: Delete the list, operation: DeleteList, as: app:mns, parameters: {name: caseload}, status: 204}
