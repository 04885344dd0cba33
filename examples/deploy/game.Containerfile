# A small image of your own game: not root, and nothing in it is written except in /data.
# Copy this file and its .dockerignore into a crate that has `roomraft = { path = "../roomraft" }`. There, run:
#
#   docker build -t arena -f game.Containerfile --build-arg GAME=arena --build-context roomraft=../roomraft .
FROM docker.io/library/rust:1.100-slim-trixie AS build
# All of the checkout that Cargo.toml names, and not its `target`. For a game with a [workspace], Cargo loads it all.
COPY --from=roomraft Cargo.toml /source/roomraft/Cargo.toml
COPY --from=roomraft bench /source/roomraft/bench
COPY --from=roomraft examples /source/roomraft/examples
COPY --from=roomraft src /source/roomraft/src
COPY --from=roomraft tests /source/roomraft/tests
COPY . /source/game
WORKDIR /source/game
ARG GAME
# With the caches, a change of the game does not build its dependencies again.
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/source/game/target,sharing=locked \
    cargo build --locked --release --bin "${GAME:?name the binary with --build-arg GAME=NAME}" && \
    cp "target/release/$GAME" /game && mkdir /data

FROM gcr.io/distroless/cc-debian13:nonroot
COPY --from=build /game /game
COPY --from=build --chown=65532:65532 /data /data
USER 65532:65532
# The node makes its folder itself, since the volume may belong to somebody else.
ENV ROOMRAFT_DATA_DIR=/data/node \
    ROOMRAFT_LISTEN=0.0.0.0:7400 \
    ROOMRAFT_GATEWAY=0.0.0.0:3000 \
    ROOMRAFT_OPS=0.0.0.0:9400
VOLUME /data
# Players, health and metrics, other nodes.
EXPOSE 3000/tcp 9400/tcp 7400/udp
ENTRYPOINT ["/game"]
