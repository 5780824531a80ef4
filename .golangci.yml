# golangci-lint v2; the version that CI uses is pinned in .ci/run.
version: "2"

run:
  timeout: 10m
  build-tags: [slow, integration, timing]

linters:
  default: none
  enable:
    # correctness
    - bodyclose
    - copyloopvar
    - durationcheck
    - errcheck
    - errorlint
    - exhaustive
    - govet
    - ineffassign
    - makezero
    - nilerr
    - staticcheck
    - unconvert
    - unparam
    - unused
    - usetesting
    - wastedassign
    # project conventions
    - forbidigo
    - funlen
    - gocritic
    - gocyclo
    - misspell
    - nolintlint
    - revive
  settings:
    errcheck:
      # Errors from printing or closing usually cannot be reported anywhere.
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (net.PacketConn).Close
    exhaustive:
      # A switch on an enumeration must list every value or have a default case.
      default-signifies-exhaustive: true
      # Each reader of the lab's event log selects a few of its many kinds. The other types are not ours.
      ignore-types: /pkg/lab/truth\.Kind$|^reflect\.|^github\.com/(siderolabs|stmcginnis)/
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^os\.Exit$
          msg: only main and a process's own entry end the process; return an error
        - pattern: ^os\.WriteFile$
          msg: a power cut can leave a partial file on a lab node; use node.WriteFile
    funlen:
      lines: 70
      statements: 45
      ignore-comments: true
    gocyclo:
      min-complexity: 18
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: blank-imports
        - name: context-as-argument
        - name: context-keys-type
        - name: error-naming
        - name: error-return
        - name: error-strings
        - name: errorf
        - name: exported
          arguments: [disableStutteringCheck]
        - name: increment-decrement
        - name: indent-error-flow
        - name: package-comments
        - name: range
        - name: receiver-naming
        - name: redefines-builtin-id
        - name: superfluous-else
        - name: unexported-return
        - name: unreachable-code
        - name: var-declaration
  exclusions:
    generated: strict
    rules:
      - path: _test\.go$
        linters: [bodyclose, errcheck, funlen, gocyclo, unparam]
      - path: ^(cmd|hack)/|_test\.go$
        linters: [forbidigo]
      - path-except: ^pkg/lab/node/
        linters: [forbidigo]
        text: use node\.WriteFile
      # Test errors are never unwrapped, and test helpers take the fixture before the context.
      - path: _test\.go$
        text: non-wrapping format verb|context-as-argument

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
