# Generated from protocol/service/methods.ts by `npm run docs`; a test keeps it up to date.
openapi: 3.1.0
info:
  title: Isochron local HTTP API
  version: v1
  description: >
    Every node serves these methods to local applications on the Unix socket `service.sock` in its directory.

    It also listens on a TCP port if `service` in its isochron.json specifies one. Fixed-size byte strings are
    lower-case

    hex, variable-size ones are base64, and times are Unix milliseconds.
  license:
    name: Apache-2.0
servers:
  - url: http://localhost
    description: The Unix socket. For TCP, add the port.
paths:
  /v1/get_current_epoch:
    get:
      operationId: get_current_epoch
      summary: Returns the current epoch as seen by this node.
      security: []
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  epoch:
                    type: integer
                    minimum: 0
                    maximum: 4294967295
                  epochStartMs:
                    type: number
                    description: Start of this epoch in cluster time, as Unix ms.
                  epochDurationMs:
                    type: integer
                  synchronized:
                    type: boolean
                  toleratedEpochs:
                    type: array
                    items:
                      type: integer
                      minimum: 0
                      maximum: 4294967295
                    description: Empty before the first synchronisation.
                  clusterHead:
                    anyOf:
                      - type: string
                        pattern: ^[a-z0-9-]{1,32}$
                      - type: "null"
                  term:
                    type: integer
                    minimum: 0
                    maximum: 4294967295
                    description: Highest election term seen.
                  configVersion:
                    anyOf:
                      - type: integer
                        minimum: 0
                        maximum: 4294967295
                      - type: "null"
                  offsetMs:
                    type: number
                    description: The cluster clock minus the local clock.
                  lastBeaconMs:
                    description: Time of the last accepted beacon in cluster time, as Unix ms. Null if the node has not accepted one since
                      it started.
                    type:
                      - number
                      - "null"
                  clocks:
                    type: object
                    properties:
                      systemMs:
                        type: number
                        description: The node's system clock, as Unix ms.
                      earliestMs:
                        type: number
                        description: The cluster time as Unix ms, or before the first synchronisation, the earliest that it can be.
                    required:
                      - systemMs
                      - earliestMs
                    description: The evidence from which a new leader chooses the cluster time.
                required:
                  - epoch
                  - epochStartMs
                  - epochDurationMs
                  - synchronized
                  - toleratedEpochs
                  - clusterHead
                  - term
                  - configVersion
                  - offsetMs
                  - lastBeaconMs
                  - clocks
        default:
          $ref: "#/components/responses/error"
  /v1/is_epoch_valid:
    post:
      operationId: is_epoch_valid
      summary: Checks whether an epoch is within tolerance.
      security: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                epoch:
                  type: integer
                  minimum: 0
                  maximum: 4294967295
              required:
                - epoch
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  valid:
                    type: boolean
                required:
                  - valid
        default:
          $ref: "#/components/responses/error"
  /v1/get_feature_config:
    get:
      operationId: get_feature_config
      summary: Returns the current feature configuration.
      security: []
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  version:
                    type: integer
                    minimum: 0
                    maximum: 4294967295
                  configId:
                    type: string
                    pattern: ^[0-9a-f]{32}$
                    description: 16 bytes, lower-case hex
                  pilotPlan:
                    type: object
                    properties:
                      frameDurationMs:
                        type: integer
                      slotsPerFrame:
                        type: integer
                      pilotSlots:
                        type: array
                        items:
                          type: integer
                      trainingPattern:
                        type: string
                        description: Bytes, lower-case hex
                    required:
                      - frameDurationMs
                      - slotsPerFrame
                      - pilotSlots
                      - trainingPattern
                  measurementWindowMs:
                    type: integer
                  sampleCount:
                    type: integer
                  subcarrierSeed:
                    type: string
                    pattern: ^[0-9a-f]{16}$
                    description: 8 bytes, lower-case hex
                  subcarrierCount:
                    type: integer
                  quantizationAlpha:
                    type: number
                  digest:
                    type: string
                    pattern: ^[0-9a-f]{64}$
                    description: 32 bytes, lower-case hex
                required:
                  - version
                  - configId
                  - pilotPlan
                  - measurementWindowMs
                  - sampleCount
                  - subcarrierSeed
                  - subcarrierCount
                  - quantizationAlpha
                  - digest
        default:
          $ref: "#/components/responses/error"
  /v1/get_servers:
    get:
      operationId: get_servers
      summary: Returns the current addresses of the cluster's NATS servers.
      security:
        - token: []
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  servers:
                    type: array
                    items:
                      type: string
                    description: Addresses as `host:port`. This node's server comes first, followed by the members' servers.
                required:
                  - servers
        default:
          $ref: "#/components/responses/error"
  /v1/get_health:
    get:
      operationId: get_health
      summary: Returns the cluster health as seen by this node. It works even without a NATS connection.
      security:
        - token: []
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  cluster:
                    type: string
                  health:
                    type: string
                    enum:
                      - healthy
                      - degraded
                      - down
                  head:
                    description: The leader.
                    type:
                      - string
                      - "null"
                  term:
                    type: integer
                  leadsMs:
                    description: Time since the current leader was elected.
                    type:
                      - number
                      - "null"
                  epoch:
                    anyOf:
                      - type: integer
                      - type: "null"
                  phase:
                    description: The elapsed fraction of the epoch, 0 to 1.
                    type:
                      - number
                      - "null"
                  nodes:
                    type: integer
                  answering:
                    type: integer
                  synchronized:
                    type: integer
                  problems:
                    type: array
                    items:
                      type: string
                    description: The causes of all findings.
                  components:
                    type: array
                    items:
                      type: object
                      properties:
                        name:
                          type: string
                          enum:
                            - nodes
                            - time
                            - routes
                            - tokens
                            - ledger
                            - deliveries
                            - clocks
                        status:
                          type: string
                          enum:
                            - ok
                            - unknown
                            - warning
                            - failed
                        detail:
                          type: string
                          description: Details of the result, or the reason the status is unknown. Empty if there are findings.
                        findings:
                          type: array
                          items:
                            type: object
                            properties:
                              status:
                                type: string
                                enum:
                                  - warning
                                  - failed
                              cause:
                                type: string
                              fix:
                                type: object
                                properties:
                                  advice:
                                    type: string
                                    description: What the operator should do.
                                  command:
                                    description: Arguments of the `isochron` command that fixes the problem.
                                    type: array
                                    items:
                                      type: string
                                required:
                                  - advice
                            required:
                              - status
                              - cause
                              - fix
                        warnings:
                          description: Risks that do not affect the status. Absent if there are none.
                          type: array
                          items:
                            type: string
                      required:
                        - name
                        - status
                        - detail
                        - findings
                  settling:
                    type: boolean
                    description: Whether any check is still pending, for example because a node has just started.
                  tolerance:
                    type: object
                    properties:
                      failures:
                        type: object
                        propertyNames:
                          type: string
                          enum:
                            - time
                            - tokens
                            - ledger
                            - storage
                            - deliveries
                        additionalProperties:
                          anyOf:
                            - type: integer
                            - type: "null"
                        required:
                          - time
                          - tokens
                          - ledger
                          - storage
                          - deliveries
                        description: How many further machines can fail without stopping each service, or null if that is unknown.
                      copies:
                        anyOf:
                          - type: integer
                          - type: "null"
                        description: The number of running machines that have the least replicated data.
                    required:
                      - failures
                      - copies
                  versions:
                    description: The nodes by their version of Isochron.
                    type: object
                    propertyNames:
                      type: string
                    additionalProperties:
                      type: array
                      items:
                        type: string
                  optionalComponents:
                    description: The components that only some clusters have, such as `radios`.
                    type: array
                    items:
                      type: object
                      properties:
                        name:
                          type: string
                          enum:
                            - nodes
                            - time
                            - routes
                            - tokens
                            - ledger
                            - deliveries
                            - clocks
                            - radios
                            - application
                        status:
                          type: string
                          enum:
                            - ok
                            - unknown
                            - warning
                            - failed
                        detail:
                          type: string
                          description: Details of the result, or the reason the status is unknown. Empty if there are findings.
                        findings:
                          type: array
                          items:
                            type: object
                            properties:
                              status:
                                type: string
                                enum:
                                  - warning
                                  - failed
                              cause:
                                type: string
                              fix:
                                type: object
                                properties:
                                  advice:
                                    type: string
                                    description: What the operator should do.
                                  command:
                                    description: Arguments of the `isochron` command that fixes the problem.
                                    type: array
                                    items:
                                      type: string
                                required:
                                  - advice
                            required:
                              - status
                              - cause
                              - fix
                        warnings:
                          description: Risks that do not affect the status. Absent if there are none.
                          type: array
                          items:
                            type: string
                      required:
                        - name
                        - status
                        - detail
                        - findings
                required:
                  - cluster
                  - health
                  - head
                  - term
                  - leadsMs
                  - epoch
                  - phase
                  - nodes
                  - answering
                  - synchronized
                  - problems
                  - components
                  - settling
        default:
          $ref: "#/components/responses/error"
  /v1/get_key_material:
    post:
      operationId: get_key_material
      summary: Returns the keys for a device and epoch or for a pseudonym, or status 404 if there are none.
      security:
        - token: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                deviceMac:
                  description: The device's MAC address, with or without colons.
                  type: string
                  pattern: ^([0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}|[0-9a-fA-F]{12})$
                epoch:
                  type: integer
                  minimum: 0
                  maximum: 4294967295
                pseudonym:
                  description: Selects the keys with this pseudonym, even if they have been replaced. Without it, `deviceMac` and `epoch`
                    are required.
                  type: string
                  pattern: ^[0-9a-f]{24}$
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  epoch:
                    type: integer
                    minimum: 0
                    maximum: 4294967295
                  deviceMac:
                    type: string
                    pattern: ^[0-9a-f]{12}$
                    description: 6 bytes, lower-case hex
                  validator:
                    type: string
                    pattern: ^[a-z0-9-]{1,32}$
                    description: The validator that derived the keys. Its MAC address is an input to the derivation.
                  counter:
                    type: integer
                    minimum: 0
                    maximum: 4294967295
                    description: "Ci: the number of times keys were already derived for the device in this epoch."
                  pseudonym:
                    type: string
                    pattern: ^[0-9a-f]{24}$
                    description: 12 bytes, lower-case hex
                  digest:
                    type: string
                    pattern: ^[0-9a-f]{64}$
                    description: A check value that matches on both ends if they derived the same keys.
                  validFromMs:
                    type: number
                    description: Cluster time, Unix ms.
                  validUntilMs:
                    type: number
                    description: When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.
                  channel:
                    type: string
                    enum:
                      - sampler
                      - test
                      - request
                    description: Source of the channel bits. The `test` source is not secret.
                  measurement:
                    description: Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the
                      validator that derived them is unreachable. Absent if the request had no measurement.
                    type: string
                    enum:
                      - used
                      - ignored
                      - unknown
                  deviceKey:
                    description: The device's public X25519 key, if the sender knows it.
                    type: string
                    pattern: ^[0-9a-f]{64}$
                  featureKey:
                    type: string
                    pattern: ^[0-9a-f]{64}$
                    description: K
                  sessionKey:
                    type: string
                    pattern: ^[0-9a-f]{64}$
                    description: Ks
                  nonce:
                    type: string
                    pattern: ^[0-9a-f]{32}$
                    description: "The random input of the derivation. Keep it secret: with the link secret, it yields K and Ks."
                required:
                  - epoch
                  - deviceMac
                  - validator
                  - counter
                  - pseudonym
                  - digest
                  - validFromMs
                  - validUntilMs
                  - channel
                  - featureKey
                  - sessionKey
                  - nonce
        default:
          $ref: "#/components/responses/error"
  /v1/generate_or_get_key_material:
    post:
      operationId: generate_or_get_key_material
      summary: Returns a device's keys for an epoch, deriving them if they do not exist.
      security:
        - token: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                deviceMac:
                  description: The device's MAC address, with or without colons.
                  type: string
                  pattern: ^([0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}|[0-9a-fA-F]{12})$
                epoch:
                  type: integer
                  minimum: 0
                  maximum: 4294967295
                own:
                  description: Set by validators to query only the receiver's local keys. By default, the receiver may query other
                    validators.
                  type: boolean
                  const: true
                nonce:
                  description: "Must be unique for each derivation. Default: the validator generates one. A member's keys always get a
                    secret nonce, and this one only detects replays."
                  type: string
                  pattern: ^[0-9a-f]{32}$
                features:
                  description: "The channel bits that both ends agreed on. Default: the bits from the validator's channel source."
                  type: object
                  properties:
                    count:
                      type: integer
                      minimum: 1
                      maximum: 8192
                    bits:
                      type: string
                      maxLength: 1368
                      format: base64
                      contentEncoding: base64
                      pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                  required:
                    - count
                    - bits
                featureVector:
                  description: "An alternative to `features`: one raw value per subcarrier, which the validator quantises."
                  maxItems: 65536
                  type: array
                  items:
                    type: number
              required:
                - deviceMac
                - epoch
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  epoch:
                    type: integer
                    minimum: 0
                    maximum: 4294967295
                  deviceMac:
                    type: string
                    pattern: ^[0-9a-f]{12}$
                    description: 6 bytes, lower-case hex
                  validator:
                    type: string
                    pattern: ^[a-z0-9-]{1,32}$
                    description: The validator that derived the keys. Its MAC address is an input to the derivation.
                  counter:
                    type: integer
                    minimum: 0
                    maximum: 4294967295
                    description: "Ci: the number of times keys were already derived for the device in this epoch."
                  pseudonym:
                    type: string
                    pattern: ^[0-9a-f]{24}$
                    description: 12 bytes, lower-case hex
                  digest:
                    type: string
                    pattern: ^[0-9a-f]{64}$
                    description: A check value that matches on both ends if they derived the same keys.
                  validFromMs:
                    type: number
                    description: Cluster time, Unix ms.
                  validUntilMs:
                    type: number
                    description: When the keys expire. Old and new keys overlap for `epochTolerance` epochs, and for at least one.
                  channel:
                    type: string
                    enum:
                      - sampler
                      - test
                      - request
                    description: Source of the channel bits. The `test` source is not secret.
                  measurement:
                    description: Whether the keys were derived from this request's `features` or `featureVector`. It is `unknown` if the
                      validator that derived them is unreachable. Absent if the request had no measurement.
                    type: string
                    enum:
                      - used
                      - ignored
                      - unknown
                  deviceKey:
                    description: The device's public X25519 key, if the sender knows it.
                    type: string
                    pattern: ^[0-9a-f]{64}$
                  featureKey:
                    type: string
                    pattern: ^[0-9a-f]{64}$
                    description: K
                  sessionKey:
                    type: string
                    pattern: ^[0-9a-f]{64}$
                    description: Ks
                  nonce:
                    type: string
                    pattern: ^[0-9a-f]{32}$
                    description: "The random input of the derivation. Keep it secret: with the link secret, it yields K and Ks."
                required:
                  - epoch
                  - deviceMac
                  - validator
                  - counter
                  - pseudonym
                  - digest
                  - validFromMs
                  - validUntilMs
                  - channel
                  - featureKey
                  - sessionKey
                  - nonce
        default:
          $ref: "#/components/responses/error"
  /v1/issue_mat_token:
    post:
      operationId: issue_mat_token
      summary: Issues a token for a device that got its keys from this node.
      security:
        - token: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                pseudonym:
                  type: string
                  pattern: ^[0-9a-f]{24}$
                  description: 12 bytes, lower-case hex
                epoch:
                  type: integer
                  minimum: 0
                  maximum: 4294967295
                sessionKey:
                  type: string
                  pattern: ^[0-9a-f]{64}$
                  description: The session key Ks, which proves ownership of the pseudonym.
              required:
                - pseudonym
                - epoch
                - sessionKey
              description: A reply that contains keys can be passed back unchanged.
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  mat:
                    type: object
                    properties:
                      matId:
                        type: string
                        pattern: ^[0-9a-f]{32}$
                        description: 16 bytes, lower-case hex
                      issuers:
                        type: array
                        items:
                          type: string
                          pattern: ^[a-z0-9-]{1,32}$
                        description: The validators that signed the token.
                      devicePseudonym:
                        type: string
                        pattern: ^[0-9a-f]{24}$
                        description: 12 bytes, lower-case hex
                      epoch:
                        type: integer
                        minimum: 0
                        maximum: 4294967295
                      ttlMs:
                        type: integer
                      region:
                        type: string
                      issuedAtMs:
                        type: number
                        description: Cluster time, Unix ms.
                    required:
                      - matId
                      - issuers
                      - devicePseudonym
                      - epoch
                      - ttlMs
                      - region
                      - issuedAtMs
                  token:
                    type: string
                    format: base64
                    contentEncoding: base64
                    pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                    description: The encoded token (docs/wire.md).
                required:
                  - mat
                  - token
        default:
          $ref: "#/components/responses/error"
  /v1/verify_mat_token:
    post:
      operationId: verify_mat_token
      summary: Checks whether a token is currently valid, and returns the reason if it is not.
      security:
        - token: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                token:
                  type: string
                  format: base64
                  contentEncoding: base64
                  pattern: ^$|^(?:[0-9a-zA-Z+/]{4})*(?:(?:[0-9a-zA-Z+/]{2}==)|(?:[0-9a-zA-Z+/]{3}=))?$
                  description: Bytes, base64
              required:
                - token
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  valid:
                    type: boolean
                  reason:
                    type: string
                    enum:
                      - ok
                      - malformed
                      - wrong_cluster
                      - unknown_issuer
                      - bad_signature
                      - too_few_issuers
                      - expired
                      - epoch
                      - region
                      - revoked
                      - stale_view
                  revocationVersion:
                    description: Grows with every revocation that the sender knows of. Only in replies to `forwarded` requests.
                    type: integer
                required:
                  - valid
                  - reason
        default:
          $ref: "#/components/responses/error"
  /v1/revoke_mat_token:
    post:
      operationId: revoke_mat_token
      summary: Revokes one token, or all tokens for a device or pseudonym, on all validators.
      security:
        - token: []
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                matId:
                  type: string
                  pattern: ^[0-9a-f]{32}$
                  description: 16 bytes, lower-case hex
              required:
                - matId
      responses:
        "200":
          description: A successful response.
          content:
            application/json:
              schema:
                type: object
                properties:
                  revoked:
                    type: boolean
                    description: Whether a valid token was revoked. False if no validator knows a valid token with that ID, or if it was
                      already revoked. In either case, the ID is rejected from now on.
                  already:
                    description: "For a `matId` with `revoked: false`, whether the token had already been revoked."
                    type: boolean
                  matIds:
                    description: IDs of the tokens issued to the device or pseudonym.
                    type: array
                    items:
                      type: string
                      pattern: ^[0-9a-f]{32}$
                      description: 16 bytes, lower-case hex
                  cutoffs:
                    description: Number of pseudonyms whose earlier tokens are all revoked, even those missing from `matIds`.
                    type: integer
                required:
                  - revoked
        default:
          $ref: "#/components/responses/error"
components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: The contents of `service.token` in the node's directory.
  schemas:
    Error:
      type: object
      required:
        - error
      properties:
        error:
          type: object
          required:
            - code
            - message
            - details
          properties:
            code:
              type: string
              pattern: ^[A-Z][A-Z0-9_]*$
              description: A stable error code. The CLI prints the same code.
            message:
              type: string
            details:
              type: object
              description: Structured details, such as the invalid field, its offset or the exceeded limit.
  responses:
    error:
      description: |
        400: the request is malformed; `details.field` identifies the field.
        401: the token is missing or wrong.
        403: the request comes from a web page, or this node's role cannot serve it.
        404: the keys do not exist.
        409: the epoch is outside the tolerance.
        413: the body exceeds 65536 bytes.
        503: the node cannot serve the request at the moment, for example because its NATS server is unreachable.
        504: the request timed out.
      content:
        application/json:
          schema:
            $ref: "#/components/schemas/Error"
