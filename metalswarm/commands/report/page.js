"use strict";
// Without this script, the page shows the same and cannot search.
const search = document.querySelector(".search");
const input = search.querySelector("input");
const entries = [...document.querySelectorAll("[data-words]")];
search.hidden = false;
input.addEventListener("input", () => {
  const words = input.value.toLowerCase().split(/\s+/);
  for (const entry of entries) {
    entry.classList.toggle("other", !words.every((word) => entry.dataset.words.includes(word)));
  }
});
for (const link of document.querySelectorAll(".rack a")) {
  link.addEventListener("click", () => {
    document.querySelector("details").open = true;
  });
}
