import{U as r}from"./chunk-L7WBTB4O.js";var c=(n,e)=>r("iam/CheckPolicy",n,e),i;function l(){return i??=r("iam/CheckPolicy",{Vocabulary:!0}).catch(n=>{throw i=void 0,n}),i}var o=n=>n===void 0?[]:[n].flat();function u(n){try{return o(JSON.parse(n).Statement)}catch{return[]}}var g=n=>typeof n=="string"?[n]:Object.values(n??{}).flat(),y=n=>JSON.stringify({Version:"2012-10-17",Statement:n},null,2),p=n=>n.trim().includes(`
`)?n:JSON.stringify(JSON.parse(n),null,2);function O(n,e){let t="EOF";for(;e.includes(t);)t+="_";return`${n} <<'${t}'
${e.trimEnd()}
${t}`}export{c as a,l as b,o as c,u as d,g as e,y as f,p as g,O as h};
