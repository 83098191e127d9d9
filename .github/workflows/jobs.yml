# Runs the jobs that .ci/jobs has for a tier, each on a machine of its own. The other workflows call this one.
name: jobs

on:
  workflow_call:
    inputs:
      tier:
        description: gate, qualification or soak
        type: string
        required: true

permissions:
  contents: read

env:
  TIER: ${{ inputs.tier }}

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      jobs: ${{ steps.list.outputs.jobs }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: bash .ci/run list "$TIER" | jq -Rnr '"jobs=\([inputs])"' >>"$GITHUB_OUTPUT"

  job:
    name: ${{ matrix.job }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: 60 # with the installations, and an empty build cache
    strategy:
      fail-fast: false
      matrix:
        job: ${{ fromJSON(needs.list.outputs.jobs) }}
    # .ci/run installs packages of Debian 12. Tests create namespaces, mounts and loop devices.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
      volumes:
        - /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # some jobs build earlier releases
          persist-credentials: false
      - name: Trust the checkout, which another user owns
        run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - name: Install micromamba, for Helm, mdBook, SeaweedFS, MySQL and PostgreSQL
        uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - name: Install the runtimes of the conformance tests, which are newer than Debian's
        run: |
          micromamba create -q -y -p /opt/runtimes -c conda-forge openjdk=25 maven nodejs=26 "python=$(cat .python-version)" pip
          echo /opt/runtimes/bin >>"$GITHUB_PATH"
          # conda-forge has only Maven 3.9, which fetches the version that the Maven files require.
          micromamba run -p /opt/runtimes mvn -q -B dependency:copy -Dartifact=org.apache.maven:apache-maven:3.10.3:tar.gz:bin -DoutputDirectory=/opt
          tar -xzf /opt/apache-maven-3.10.3-bin.tar.gz -C /opt
          echo /opt/apache-maven-3.10.3/bin >>"$GITHUB_PATH"
      - run: bash .ci/run "$TIER" "$JOB"
        env:
          JOB: ${{ matrix.job }}
