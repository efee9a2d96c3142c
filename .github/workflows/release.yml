# Publishes a tag such as v0.5.0: the files of `make release`, the image and the chart.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+*"]

permissions:
  contents: read

jobs:
  stages:
    uses: ./.github/workflows/stages.yml

  publish:
    needs: stages
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the version comes from the tag
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version-file: go.mod
          cache: false
      - name: Check that the tag is the changelog's version
        run: test "v$(deploy/package/version.sh | tr '~' -)" = "$GITHUB_REF_NAME"
      - run: IMAGE=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}/sluice make release
      - name: Push the image and the chart
        run: |
          registry=ghcr.io/${GITHUB_REPOSITORY_OWNER,,} version=${GITHUB_REF_NAME#v}
          skopeo login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          skopeo copy --all oci:dist/image "docker://$registry/sluice:$version"
          helm registry login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          helm push "dist/release/sluice-$version.tgz" "oci://$registry/charts"
      - name: Publish the files
        run: |
          awk '/^## / { n++ } n == 1' CHANGELOG.md >"$RUNNER_TEMP/notes.md"
          candidate=false
          [[ $GITHUB_REF_NAME != *-* ]] || candidate=true
          gh release create "$GITHUB_REF_NAME" dist/release/* --verify-tag --prerelease="$candidate" \
            --notes-file "$RUNNER_TEMP/notes.md"
