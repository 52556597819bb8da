// A shard in words, and the address of its Raft view.

import { holdersOf } from "./cluster.js";
import { shardProblems, shardWords } from "./cluster-health.js";
import { bytes, count, duration, list, plural, serverName } from "./names.js";
import { proxyPorts } from "./token.js";

/** All that the view says about a shard, in one line. */
export function factsOf(shard) {
  const known = (value, words) => value !== null && words(value);
  const age = (ms) => (ms === null ? "" : ` for ${duration(ms * 1000, 0)}`);
  const receiver = shard.oldest_message_to === null ? "" : ` (to shard ${shard.oldest_message_to})`;
  return [
    `Shard ${shard.shard} (group ${shard.group})`,
    `${shard.available ? "" : "unavailable: "}${shardProblems(shard).map(shardWords).join(", ")}`,
    known(shard.leader_id, (id) => `leader ${serverName(id)}`),
    `on ${list(shard.voters)}`,
    shard.missing.length > 0 && `${list(shard.missing)} missing`,
    known(shard.moving_to, (ids) => `moving to ${list(ids)}${age(shard.moving_ms)}`),
    known(shard.calls_per_second, (calls) => `${count(Math.round(calls))} calls/s`),
    known(shard.size_bytes, bytes),
    known(shard.entities, (number) => plural(number, "entity", "entities")),
    shard.waiting_messages > 0 && `${plural(shard.waiting_messages, "message")} waiting`,
    known(shard.oldest_message_ms, (ms) => `the oldest${age(ms)}${receiver}`),
    shard.set_aside_messages > 0 && `${count(shard.set_aside_messages)} set aside`,
  ]
    .filter(Boolean)
    .join(" · ");
}

/** The address of this page with a group, or with all shards. It keeps `#nodes=`. */
export const pageOf = (group = null) =>
  `${location.pathname}${group === null ? "" : `?group=${group}`}${/[#&]nodes=/.test(location.hash) ? location.hash : ""}`;

/** The address of a host's own page, or null. */
export const pageOfHost = (host) => (/^https?:\/\//.test(host?.http) ? `${host.http.replace(/\/*$/, "")}/` : null);

/**
 * The address of a shard's Raft view, or null if none of its hosts has a known address. The browser keeps a token for one
 * origin, so the link stays at this page wherever this page can read the shard's hosts.
 */
export function addressOf(shard, { view, is_from_home }) {
  const hosts = holdersOf(shard).flatMap((id) => view.hosts.filter((host) => host.id === id && host.answers));
  const has = ({ id }) => !shard.missing.includes(id);
  const other = [...hosts.filter(has), ...hosts].map(pageOfHost).find(Boolean);
  const is_held_here = holdersOf(shard).includes(view.node_id) && (has({ id: view.node_id }) || !other);
  const may_read = view.hosts.some((host) => pageOfHost(host)?.startsWith(`${location.origin}/`));
  const is_named = /[#&]nodes=/.test(location.hash);
  if (is_from_home && (is_held_here || (other && (may_read || is_named || proxyPorts)))) return pageOf(shard.group);
  return other ? `${other}?group=${shard.group}` : null;
}

/** Why a shard has no address. */
export const whyNoAddress = ({ shard, group, voters }) =>
  `No host of shard ${shard} answers and has a known HTTP address. ` +
  `Open the page of one of ${list(voters)} with ?group=${group}.`;
