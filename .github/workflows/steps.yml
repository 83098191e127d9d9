# One job for each named step of .ci/run. The other workflows call this one.
name: steps

on:
  workflow_call:
    inputs:
      steps:
        description: The names of the steps, as a JSON array
        type: string
        required: true
      long:
        description: Run whole tables and long random runs
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  step:
    name: ${{ matrix.step }}
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.long && 360 || 180 }} # unlike the gate, a job runs no short forms
    strategy:
      fail-fast: false
      matrix:
        step: ${{ fromJSON(inputs.steps) }}
    # .ci/run installs packages of Debian 12. Tests create namespaces, mounts and loop devices.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
      volumes:
        - /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the step upgrade builds earlier releases
          persist-credentials: false
      - name: Trust the checkout, which another user owns
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install micromamba, for Helm, SeaweedFS, MySQL and PostgreSQL
        if: contains(fromJSON('["release", "conformance", "upgrade", "compatibility"]'), matrix.step)
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: bash .ci/run ${{ inputs.long && 'long' || '' }} "$STEP"
        env:
          STEP: ${{ matrix.step }}
