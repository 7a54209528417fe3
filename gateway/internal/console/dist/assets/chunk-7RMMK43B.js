function t(){}export{t as a};
