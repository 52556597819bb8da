// The door to the lab: the production core of Raft in a simulated world, compiled to WebAssembly.

import { unpack } from "./pack.js";

/** Starts the lab. `call(request)` takes and returns what docs/internals/LAB.md describes. */
export async function openLab() {
  const { instance } = await WebAssembly.instantiate(await bytes(), {});
  const { memory, alloc, free, call } = instance.exports;
  const [encoder, decoder] = [new TextEncoder(), new TextDecoder()];
  return {
    call(request) {
      const text = encoder.encode(JSON.stringify(request));
      const at = alloc(text.length);
      new Uint8Array(memory.buffer, at, text.length).set(text);
      const answer = call(at, text.length);
      const [start, length] = [Number(BigInt.asUintN(32, answer >> 32n)), Number(BigInt.asUintN(32, answer))];
      const json = decoder.decode(new Uint8Array(memory.buffer, start, length));
      free(start, length);
      return JSON.parse(json);
    },
  };
}

/** From within the page, if it is the single file, or else from beside it. */
async function bytes() {
  const inline = document.getElementById("lab.wasm");
  if (inline) return unpack(inline.textContent, "gzip");
  const answer = await fetch("lab.wasm");
  if (!answer.ok) throw new Error(`lab.wasm could not be loaded (${answer.status})`);
  return answer.arrayBuffer();
}
