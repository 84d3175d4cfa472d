// Which services an operator's scope covers.

/**
 * Returns the digits of an address in base 2.
 * @param {string} address IPv4 or IPv6, as the agent writes it
 * @returns {string}
 */
function bits(address) {
  const digits = (/** @type {string} */ part, /** @type {number} */ base, /** @type {number} */ width) => parseInt(part, base).toString(2).padStart(width, "0");
  if (!address.includes(":")) return address.split(".").map((part) => digits(part, 10, 8)).join("");
  const [head, tail = ""] = address.split("::").map((half) => half.split(":").filter(Boolean).map((part) => digits(part, 16, 16)).join(""));
  return head + tail.padStart(128 - head.length, "0");
}

export const hostOf = (/** @type {string} */ service) => service.match(/:\/\/\[?(.*?)\]?:[\d,-]+$/)?.[1];

/**
 * @param {string} area a prefix, or the key of a service
 * @param {string} service its key
 * @returns {boolean}
 */
export function covers(area, service) {
  const host = hostOf(service);
  if (area.includes("://") || !host) return area === service;
  const [network, length] = area.split("/"), wanted = bits(network), have = bits(host);
  return wanted.length === have.length && have.startsWith(wanted.slice(0, Number(length)));
}
