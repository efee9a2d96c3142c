# Runs each stage of .ci/run as a separate job. The conformance kit is not part of this repository. The job of the stages
# that need it is skipped, unless the variable KIT_REPOSITORY names a repository that has it.
name: Stages

on:
  workflow_call:
    inputs:
      nightly:
        description: Run the nightly stages instead of those for every commit
        type: boolean
        default: false

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      stages: ${{ steps.list.outputs.stages }}
      kit: ${{ steps.list.outputs.kit }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        shell: bash
        run: |
          names() { .ci/run --names ${{ inputs.nightly && 'nightly' || '' }} "$@" | jq -Rnc '[inputs]'; }
          printf 'stages=%s\nkit=%s\n' "$(names)" "$(names kit)" >>"$GITHUB_OUTPUT"

  stage:
    name: ${{ matrix.stage }}
    needs: list
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.nightly && 180 || 60 }}
    strategy:
      fail-fast: false
      matrix:
        stage: ${{ fromJSON(needs.list.outputs.stages) }}
    container:
      image: golang:1.26-bookworm
      # Some stages create namespaces and mounts. The tests wait until killed processes have been reaped.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the linters and the upgrade tests need earlier commits
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: .ci/run "$STAGE"
        env:
          STAGE: ${{ matrix.stage }}

  kit:
    name: Stages that need the conformance kit
    needs: list
    if: vars.KIT_REPOSITORY != ''
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.nightly && 360 || 60 }}
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/checkout@v5
        with:
          repository: ${{ vars.KIT_REPOSITORY }}
          path: .data/kit
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: KIT="$PWD/.data/kit" KEEP_GOING=1 xargs .ci/run <<<"$STAGES"
        shell: bash
        env:
          STAGES: ${{ join(fromJSON(needs.list.outputs.kit), ' ') }}
