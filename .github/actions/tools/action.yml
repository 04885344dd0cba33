name: Tools
description: Installs what tests/run cannot get in the container.

runs:
  using: composite
  steps:
    # The version of tests/check/tools.sh. Debian's is older.
    - uses: actions/setup-node@v6
      with:
        node-version: 26
    - name: Let git read the checkout, which belongs to another user
      shell: bash
      run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
    # The version of tests/check/tools.sh.
    - uses: actions/setup-dotnet@v5
      with:
        dotnet-version: 10.0.401
    - name: Install Godot
      env:
        VERSION: 4.6.3-stable
        SHA512: a035258da32b77f966a5376f9fa29c30a6adde826a85ba918e1605bd1fc9823eba7d85f1dd5e748956bd2ba72827c0025ffa11bb82aec91128c407a2e723c99c
      shell: bash
      run: |
        cd "$RUNNER_TEMP"
        name="Godot_v${VERSION}_linux.x86_64"
        curl -fsSLO "https://github.com/godotengine/godot-builds/releases/download/$VERSION/$name.zip"
        echo "$SHA512  $name.zip" | sha512sum --check
        unzip -q "$name.zip"
        install "$name" /usr/local/bin/godot
        godot --version
